package marks

import "sync/atomic"

// A Party is the concurrent calls of one caller, such as the rounds of a large batch. They take one place in a node.WaitLimit. A nil
// Party stands for a call that is alone.
type Party struct{ waiting atomic.Int32 }

// Join records that a call of p begins to wait.
func (p *Party) Join() (isFirst bool) { return p == nil || p.waiting.Add(1) == 1 }

// Leave records that a call of p has stopped waiting.
func (p *Party) Leave() (wasLast bool) { return p == nil || p.waiting.Add(-1) == 0 }
