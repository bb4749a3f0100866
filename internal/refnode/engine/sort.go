package engine

import (
	"cmp"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/hashtag"
	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

// sortOptions are the options of SORT.
type sortOptions struct {
	descending, alphabetic bool
	unsorted               bool // the BY pattern is a constant, so sorting is skipped
	offset, count          int64
	target                 *string
	by                     string   // the BY pattern
	get                    []string // the GET patterns
}

// itself is the special pattern in "SORT ... GET #". It makes SORT return the element instead of
// looking up a key.
const itself = "#"

func (c *cmd) sortOptions() (o sortOptions, err error) {
	o.count, o.by = -1, itself
	for i := 2; i < len(c.args) && err == nil; i++ {
		switch word, left := lower(c.args[i]), c.argsAfter(i); {
		case word == "asc", word == "desc":
			o.descending = word == "desc"
		case word == "alpha":
			o.alphabetic = true
		case word == "limit" && left >= 2:
			o.offset, o.count, err = c.ints(i + 1)
			i += 2
		case word == "store" && left >= 1 && c.name == "sort":
			i++
			o.target = &c.args[i]
		case word == "by" && left >= 1 && !strings.Contains(c.args[i+1], "*"):
			i++
			o.unsorted = true
		case (word == "by" || word == "get") && left >= 1:
			i++
			err = o.addPattern(c, word, c.args[i])
		default:
			err = errSyntax
		}
	}
	return o, err
}

func (c *cmd) sort() error {
	o, err := c.sortOptions()
	if err != nil {
		return err
	}
	elements, err := c.sortInput(&o)
	if err != nil {
		return err
	}
	if err := o.order(c, elements); err != nil {
		return err
	}
	elements = elements[min(max(o.offset, 0), int64(len(elements))):]
	if o.count >= 0 {
		elements = elements[:min(o.count, int64(len(elements)))]
	}
	return o.finish(c, elements)
}

// sortInput returns a copy of the elements to sort. It may also change o: if the source is a set and the command has
// STORE, it turns sorting on.
func (c *cmd) sortInput(o *sortOptions) ([]string, error) {
	switch v := c.use(c.args[1]).(type) {
	case nil:
		return nil, nil
	case *list:
		return slices.Clone(v.Elements()), nil
	case *sortedSet:
		v.Compact = false // in Redis, SORT converts a sorted set from listpack to skiplist encoding
		return namesOf(v.Members()), nil
	case *set:
		// With STORE, sort the elements even if the command did not ask for sorting. A set has no defined order, so
		// without sorting, STORE could produce different lists on the master and on its replicas.
		if o.unsorted && o.target != nil {
			o.unsorted, o.alphabetic = false, true
		}
		o.descending = o.descending && !o.unsorted
		return slices.Clone(v.Names()), nil
	}
	return nil, errWrongType
}

func (o sortOptions) order(c *cmd, elements []string) error {
	if !o.unsorted {
		weights, err := o.weights(c, elements)
		if err != nil {
			return err
		}
		slices.SortFunc(elements, func(a, b string) int {
			c.checkClosed()
			return cmp.Or(weights[a].Compare(weights[b]), strings.Compare(a, b))
		})
	}
	if o.descending {
		slices.Reverse(elements)
	}
	return nil
}

// weights maps each element to the value by which it is sorted. With the option ALPHA, that value is a string and is
// stored in member.Name. Otherwise it is a number and is stored in member.Score.
func (o sortOptions) weights(c *cmd, elements []string) (map[string]member, error) {
	weights := make(map[string]member, len(elements))
	for _, element := range elements {
		text, _ := c.resolve(o.by, element)
		score, ok := parseLimit(text)
		if !ok && !o.alphabetic {
			return nil, replyError("ERR One or more scores can't be converted into double")
		}
		weights[element] = choose(o.alphabetic, member{Name: text}, member{Score: score})
	}
	return weights, nil
}

func (o sortOptions) finish(c *cmd, elements []string) error {
	patterns, stored := choose(o.get == nil, []string{itself}, o.get), &list{}
	if o.target == nil {
		c.array(len(elements) * len(patterns))
	}
	for _, element := range elements {
		for _, pattern := range patterns {
			if text, found := c.resolve(pattern, element); o.target == nil {
				_ = c.bulkOrNull([]byte(text), found)
			} else {
				stored.PushBack(text)
			}
		}
	}
	if o.target == nil {
		return nil
	}
	return c.storeResult(*o.target, stored, listEvent, "sortstore")
}

// addPattern stores the pattern of a BY or GET option. It returns an error if the pattern could refer to a
// key in another slot.
func (o *sortOptions) addPattern(c *cmd, option, pattern string) error {
	denied := replyError("ERR " + strings.ToUpper(option) + " option of SORT denied in Cluster mode")
	fixed := pattern[:strings.IndexAny(pattern+"*", `*?[\`)]
	hasTag := hashtag.Slot(fixed+"a") == hashtag.Slot(fixed+"b")
	switch {
	case !c.Standalone && !c.has(dialect.SortPatterns):
		return denied + "."
	case !c.Standalone && pattern != itself && (!hasTag || hashtag.Slot(fixed) != hashtag.Slot(c.args[1])):
		return denied + " when keys formed by the pattern may be in different slots."
	case option == "by":
		o.by = pattern
	default:
		o.get = append(o.get, pattern)
	}
	return nil
}

// resolve replaces the "*" in a SORT pattern with the element, and looks up the resulting key. For the element "1":
//
//	user:*       reads the string "user:1"
//	user:*->age  reads the field "age" of the hash "user:1"
func (c *cmd) resolve(pattern, element string) (text string, found bool) {
	c.checkClosed()
	prefix, rest, hasStar := strings.Cut(pattern, "*")
	if !hasStar {
		return choose(pattern == itself, element, ""), pattern == itself
	}
	if suffix, name, _ := strings.Cut(rest, "->"); name != "" {
		h, _ := lookup[hash](c, prefix+element+suffix)
		f, found := h.Get(name)
		return f.text, found
	}
	value, found, _ := c.str(prefix + element + rest)
	return string(value), found
}
