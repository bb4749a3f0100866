package engine

import (
	"math"
	"math/rand/v2"
	"slices"
)

// A sampling contains the options of HRANDFIELD, ZRANDMEMBER or SRANDMEMBER.
type sampling struct {
	counted    bool
	count      int64
	withValues bool // the reply also contains the values or scores of the elements
}

// sampling parses the count argument and the option after it. The parameter `more` is the name of that option, such as
// WITHSCORES, or "" if the command has no option.
func (c *cmd) sampling(more string) (d sampling, err error) {
	if len(c.args) == 2 {
		return d, nil
	}
	d.counted = true
	if d.count, err = c.signed(2); err != nil {
		return d, err
	}
	switch {
	case len(c.args) > 4, len(c.args) == 4 && (more == "" || !c.argIs(3, more)):
		return d, errSyntax
	case len(c.args) == 4 && (d.count < -math.MaxInt64/2 || d.count > math.MaxInt64/2):
		return d, errOutOfRange
	}
	d.withValues = len(c.args) == 4
	return d, nil
}

// maxRepeats limits how many elements a negative count may request. Without a limit, one command could use up all
// memory.
const (
	maxRepeats        = 1_000_000
	maxRepeatedBytes  = 64 << 20
	errTooManyRepeats = errOutOfRange + ", clustertest supports counts down to -1000000"
)

// sample returns random elements. If the count is negative, the result may contain
// the same element several times.
func (d sampling) sample(random *rand.Rand, elements []string) []string {
	if len(elements) == 0 {
		return nil
	}
	if d.count < 0 {
		drawn := make([]string, -d.count)
		for i := range drawn {
			drawn[i] = elements[random.IntN(len(elements))]
		}
		return drawn
	}
	if d.count >= int64(len(elements)) {
		return slices.Clone(elements)
	}
	drawn, taken := make([]string, 0, d.count), map[int]bool{}
	for len(drawn) < int(d.count) {
		if i := random.IntN(len(elements)); !taken[i] {
			drawn, taken[i] = append(drawn, elements[i]), true
		}
	}
	return drawn
}

// replySample replies with random elements. The function appendValue appends the value or the
// score of an element to the reply.
func (c *cmd) replySample(d sampling, elements []string, appendValue func(element string)) error {
	if !d.counted {
		if len(elements) == 0 {
			return c.null()
		}
		return c.bulk(elements[c.Random.IntN(len(elements))])
	}
	if len(elements) > 0 && d.count < -maxRepeats {
		return errTooManyRepeats
	}
	drawn, start := d.sample(c.Random, elements), len(c.out)
	choose(d.withValues, c.beginPairs, c.array)(len(drawn))
	for _, element := range drawn {
		if d.count < 0 && len(c.out)-start > maxRepeatedBytes {
			return errOutOfRange + ", clustertest repeats elements up to 64 MiB"
		}
		if d.withValues {
			c.beginPair()
		}
		_ = c.bulk(element)
		if d.withValues {
			appendValue(element)
		}
	}
	return nil
}

// beginPairs begins a reply that has n pairs. In RESP3 each pair is an array. In RESP2 the
// reply is one array with the elements of all pairs.
func (c *cmd) beginPairs(n int) {
	if !c.nestsPairs() {
		n *= 2
	}
	c.array(n)
}

// beginPair begins the next pair of a reply that was started with beginPairs.
func (c *cmd) beginPair() {
	if c.nestsPairs() {
		c.array(2)
	}
}
