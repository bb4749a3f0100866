package collection

import (
	"cmp"
	"slices"
	"sort"
	"strings"
)

// A Member is a member of a sorted set.
type Member struct {
	Name  string
	Score float64
}

// Compare orders members by score, and by name if the scores are equal.
func (m Member) Compare(other Member) int {
	return cmp.Or(cmp.Compare(m.Score, other.Score), strings.Compare(m.Name, other.Name))
}

// maxChunk is the maximum number of members in one chunk of a SortedSet. It bounds the number of members
// that an insertion has to shift.
const maxChunk = 512

// A SortedSet keeps members in the order of [Member.Compare].
type SortedSet struct {
	// Compact means that Redis would store the set as a listpack.
	Compact bool

	scores Table[float64]
	chunks [][]Member // no chunk is empty
}

// Scores returns the score of each name. The caller must not change the table.
func (z *SortedSet) Scores() *Table[float64] {
	if z == nil {
		return nil
	}
	return &z.scores
}

// Len returns the number of members.
func (z *SortedSet) Len() int { return z.Scores().Len() }

// Put adds a member or changes its score.
func (z *SortedSet) Put(m Member) {
	z.unlink(m.Name)
	z.scores.Put(m.Name, m.Score)
	if len(z.chunks) == 0 {
		z.chunks = [][]Member{{m}}
		return
	}
	c, i := z.locate(atLeast(m))
	chunk := slices.Insert(z.chunks[c], i, m)
	z.chunks[c] = chunk
	if half := len(chunk) / 2; len(chunk) > maxChunk {
		z.chunks = slices.Replace(z.chunks, c, c+1, slices.Clone(chunk[:half]), slices.Clone(chunk[half:]))
	}
}

// Delete removes a member and reports whether it existed.
func (z *SortedSet) Delete(name string) bool {
	z.unlink(name)
	return z.Scores().Delete(name)
}

// unlink removes a member from its chunk.
func (z *SortedSet) unlink(name string) {
	score, ok := z.Scores().Get(name)
	if !ok {
		return
	}
	c, i := z.locate(atLeast(Member{name, score}))
	z.chunks[c] = slices.Delete(z.chunks[c], i, i+1)
	if len(z.chunks[c]) == 0 {
		z.chunks = slices.Delete(z.chunks, c, c+1)
	}
}

func atLeast(least Member) func(Member) bool {
	return func(m Member) bool { return m.Compare(least) >= 0 }
}

func (z *SortedSet) locate(reached func(Member) bool) (chunk, index int) {
	chunk = sort.Search(len(z.chunks)-1, func(c int) bool { return reached(z.chunks[c][len(z.chunks[c])-1]) })
	return chunk, sort.Search(len(z.chunks[chunk]), func(i int) bool { return reached(z.chunks[chunk][i]) })
}

// Search returns the rank of the first member for which the function `reached` returns true. If there is no such
// member, it returns z.Len(). See [sort.Search].
func (z *SortedSet) Search(reached func(Member) bool) (rank int) {
	if z.Len() == 0 {
		return 0
	}
	c, rank := z.locate(reached)
	for _, chunk := range z.chunks[:c] {
		rank += len(chunk)
	}
	return rank
}

// Rank returns the number of members before m.
func (z *SortedSet) Rank(m Member) int { return z.Search(atLeast(m)) }

// Range returns a copy of the members with ranks in [from, to).
func (z *SortedSet) Range(from, to int) (members []Member) {
	for c := 0; from < to; c++ {
		chunk := z.chunks[c]
		if from < len(chunk) {
			members = append(members, chunk[from:min(to, len(chunk))]...)
		}
		from, to = max(from-len(chunk), 0), to-len(chunk)
	}
	return members
}

// Members returns a copy of all members in order.
func (z *SortedSet) Members() []Member { return z.Range(0, z.Len()) }

// Clone returns an independent copy.
func (z *SortedSet) Clone() *SortedSet {
	clone := &SortedSet{Compact: z.Compact, scores: *z.scores.Clone()}
	for _, chunk := range z.chunks {
		clone.chunks = append(clone.chunks, slices.Clone(chunk))
	}
	return clone
}
