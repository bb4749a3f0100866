package engine

var substringCommands = map[string]handler{
	"strlen":   (*cmd).strlen,
	"getrange": (*cmd).getrange,
	"substr":   (*cmd).getrange,
	"setrange": (*cmd).setrange,
	"append":   (*cmd).appendTo,
	"lcs":      (*cmd).lcs,
}

func (c *cmd) getrange() error {
	start, end, err := c.ints(2)
	if err != nil {
		return err
	}
	text, _, err := c.str(c.args[1])
	if err != nil {
		return err
	}
	start, end = textRange(start, end, len(text))
	return c.bulkOrNull(text[start:end], true)
}

// goRange converts a Redis range to half-open Go slice bounds, for a list of n elements. In Redis the end is
// inclusive, and negative indexes count from the end of the list.
func goRange(start, end int64, n int) (from, to int64) {
	length := int64(n)
	if start < 0 {
		start = max(start+length, 0)
	}
	if end < 0 {
		end += length
	}
	end = min(end, length-1)
	if start > end {
		return 0, 0
	}
	return start, end + 1
}

// textRange converts a Redis range of bytes or bits to half-open Go slice bounds.
//
// It differs from goRange, which is for lists, when a negative end points before the first element. For example, for
// the range 0 to -100 of "abc", textRange treats the end as 0 and selects "a". goRange would select nothing.
func textRange(start, end int64, n int) (from, to int64) {
	if start < 0 && end < 0 && start > end {
		return 0, 0
	}
	if end < 0 {
		end = max(end+int64(n), 0)
	}
	return goRange(start, end, n)
}

func (c *cmd) setrange() error {
	offset, err := c.int(2)
	if err != nil {
		return err
	}
	if offset < 0 {
		return replyError("ERR offset is out of range")
	}
	key, part := c.args[1], c.args[3]
	text, _, err := c.str(key)
	switch {
	case err != nil:
		return err
	case part == "":
		return c.count(len(text))
	case offset > int64(c.Limits.StringBytes-len(part)):
		return errTooLong
	}
	all, _, _ := c.editable(key, int(offset)+len(part)) // the type is already checked
	copy(all[offset:], part)
	c.changed(StringEvent, c.name, key)
	return c.count(len(all))
}

func (c *cmd) appendTo() error {
	text, found, err := c.str(c.args[1])
	switch {
	case err != nil:
		return err
	case len(text)+len(c.args[2]) > c.Limits.StringBytes:
		return errTooLong
	}
	text = append(text, c.args[2]...)
	c.store(c.args[1], &str{bytes: text, edited: found})
	c.changed(StringEvent, c.name, c.args[1])
	return c.count(len(text))
}

func (c *cmd) strlen() error {
	text, _, err := c.str(c.args[1])
	if err != nil {
		return err
	}
	return c.count(len(text))
}

// editable returns the bytes of the string at key, for the caller to modify in place. If the string is missing or has
// fewer than `size` bytes, editable first pads it with zeros to that size.
func (c *cmd) editable(key string, size int) (text []byte, grown bool, err error) {
	if text, _, err = c.str(key); err != nil {
		return nil, false, err
	}
	if grown = size > len(text); grown {
		text = append(text, make([]byte, size-len(text))...)
	}
	c.store(key, &str{bytes: text, edited: true})
	return text, grown, nil
}
