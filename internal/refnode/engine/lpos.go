package engine

// A search contains the options of LPOS. The field `count` is -1 if the option COUNT is missing.
type search struct{ rank, count, most int64 }

func (c *cmd) search() (s search, err error) {
	s = search{rank: 1, count: -1}
	for i := 3; i < len(c.args); i += 2 {
		if c.argsAfter(i) == 0 {
			return s, errSyntax
		}
		switch {
		case c.argIs(i, "rank"):
			if s.rank, err = c.int(i + 1); err == nil && s.rank == 0 {
				err = replyError("ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... " +
					"or use negative to start from the end of the list")
			}
		case c.argIs(i, "count"):
			s.count, err = c.intFrom(i+1, 0, "ERR COUNT can't be negative")
		case c.argIs(i, "maxlen"):
			s.most, err = c.intFrom(i+1, 0, "ERR MAXLEN can't be negative")
		default:
			err = errSyntax
		}
		if err != nil {
			return s, err
		}
	}
	return s, nil
}

// find returns the positions of the matching elements, in the order in which the
// search finds them.
func (s search) find(elements []string, element string) (found []int) {
	skip := max(s.rank, -s.rank) - 1
	for i := range elements {
		if s.most > 0 && int64(i) >= s.most {
			break
		}
		at := i
		if s.rank < 0 {
			at = len(elements) - 1 - i
		}
		if elements[at] != element {
			continue
		}
		skip--
		if skip >= 0 {
			continue
		}
		found = append(found, at)
		if s.count != 0 && int64(len(found)) >= s.count {
			break
		}
	}
	return found
}

func (c *cmd) lpos() error {
	s, err := c.search()
	if err != nil {
		return err
	}
	l, err := lookup[list](c, c.args[1])
	if err != nil {
		return err
	}
	found := s.find(l.Elements(), c.args[2])
	switch {
	case s.count >= 0:
		c.array(len(found))
		for _, at := range found {
			_ = c.count(at)
		}
		return nil
	case len(found) == 0:
		return c.null()
	default:
		return c.count(found[0])
	}
}
