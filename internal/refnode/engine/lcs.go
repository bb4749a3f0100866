package engine

import "slices"

// maxLCSCells limits the size of the table that LCS computes. LCS must finish quickly, because closing the
// node cannot interrupt it.
const maxLCSCells = 4096 * 4096

type lcsOptions struct {
	onlyLength, indexes, withLengths bool
	minLength                        int64
}

// A commonRun is a piece of the longest common subsequence. The piece appears without gaps in both strings.
type commonRun struct{ inA, inB, length int }

func (c *cmd) lcsOptions() (o lcsOptions, err error) {
	for i := 3; i < len(c.args) && err == nil; i++ {
		switch {
		case c.argIs(i, "len"):
			o.onlyLength = true
		case c.argIs(i, "idx"):
			o.indexes = true
		case c.argIs(i, "withmatchlen"):
			o.withLengths = true
		case c.argIs(i, "minmatchlen") && c.argsAfter(i) > 0:
			i++
			o.minLength, err = c.int(i)
		default:
			err = errSyntax
		}
	}
	if err == nil && o.onlyLength && o.indexes {
		err = replyError("ERR If you want both the length and indexes, please just use IDX.")
	}
	return o, err
}

func (c *cmd) lcs() error {
	a, _, errA := c.str(c.args[1])
	b, _, errB := c.str(c.args[2])
	o, err := c.lcsOptions()
	switch {
	case errA != nil || errB != nil:
		return replyError("ERR The specified keys must contain string values")
	case err != nil:
		return err
	case len(a)+1 > c.Limits.StringBytes/4/(len(b)+1):
		return replyError("ERR Insufficient memory, transient memory for LCS exceeds proto-max-bulk-len")
	case len(a)*len(b) > maxLCSCells:
		return replyError("ERR clustertest runs LCS only if the product of the lengths is at most 4096*4096")
	}
	runs := commonRuns(a, b)
	var common []byte
	for _, run := range slices.Backward(runs) {
		common = append(common, a[run.inA:][:run.length]...)
	}
	switch {
	case o.onlyLength:
		return c.count(len(common))
	case o.indexes:
		c.pairs(2)
		c.label("matches").replyRuns(runs, o)
		return c.label("len").count(len(common))
	}
	return c.bulk(string(common))
}

func (c *cmd) replyRuns(runs []commonRun, o lcsOptions) {
	runs = slices.DeleteFunc(runs, func(run commonRun) bool { return int64(run.length) < o.minLength })
	c.array(len(runs))
	for _, run := range runs {
		c.array(choose(o.withLengths, 3, 2))
		for _, start := range []int{run.inA, run.inB} {
			c.array(2)
			_ = c.count(start)
			_ = c.count(start + run.length - 1)
		}
		if o.withLengths {
			_ = c.count(run.length)
		}
	}
}

// commonRuns returns the longest common subsequence of a and b as contiguous runs, ordered from last to
// first.
func commonRuns(a, b []byte) (runs []commonRun) {
	length := commonLengths(a, b)
	for i, j, inRun := len(a), len(b), false; i > 0 && j > 0; {
		switch {
		case a[i-1] == b[j-1]:
			if !inRun {
				runs = append(runs, commonRun{})
			}
			i, j, inRun = i-1, j-1, true
			runs[len(runs)-1] = commonRun{i, j, runs[len(runs)-1].length + 1}
		case length(i-1, j) > length(i, j-1):
			i, inRun = i-1, false
		default:
			j, inRun = j-1, false
		}
	}
	return runs
}

// commonLengths returns a function that gives the length of the longest common subsequence of a[:i] and
// b[:j].
func commonLengths(a, b []byte) func(i, j int) uint32 {
	width := len(b) + 1
	table := make([]uint32, (len(a)+1)*width)
	for i := range a {
		above, row := table[i*width:], table[(i+1)*width:]
		for j := range b {
			row[j+1] = choose(a[i] == b[j], above[j]+1, max(above[j+1], row[j]))
		}
	}
	return func(i, j int) uint32 { return table[i*width+j] }
}
