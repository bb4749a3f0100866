package marks

import "sync/atomic"

// A CallGroup is the concurrent calls of one caller, such as the rounds of a large batch. They take one place in a node.WaitLimit. A nil
// CallGroup stands for a call that is alone.
type CallGroup struct{ waiting atomic.Int32 }

// Join records that a call of p begins to wait.
func (g *CallGroup) Join() (isFirst bool) { return g == nil || g.waiting.Add(1) == 1 }

// Leave records that a call of p has stopped waiting.
func (g *CallGroup) Leave() (wasLast bool) { return g == nil || g.waiting.Add(-1) == 0 }
