package deployment

import (
	"sync/atomic"
	"time"

	"github.com/slotmesh/slotmesh/hashtag"
)

// SlotCounts counts the commands for each slot. The counts are a sample: package routing counts the commands of only one
// exchange in 16. They are halved every minute, so they describe the recent past.
type SlotCounts struct {
	counts [hashtag.Slots]atomic.Uint32
	halved atomic.Pointer[time.Time] // when the counts were last halved, or first used
}

const halfLife = time.Minute

// Add counts a command. Call Age first.
func (l *SlotCounts) Add(slot int) { l.counts[slot].Add(1) }

// Age halves the counts once for each minute that has passed.
func (l *SlotCounts) Age(now time.Time) {
	last := l.halved.Load()
	if last == nil {
		l.halved.CompareAndSwap(nil, new(now))
		return
	}
	times := now.Sub(*last) / halfLife
	if times <= 0 || !l.halved.CompareAndSwap(last, new(last.Add(times*halfLife))) {
		return
	}
	for slot := range l.counts {
		if n := l.counts[slot].Load(); n > 0 {
			l.counts[slot].Store(n >> times) // a sample can do without a command that is counted meanwhile
		}
	}
}

// SlotLoad is the number of commands for one slot.
type SlotLoad struct {
	Slot    uint16
	Samples int64
	Share   float64 // this slot's fraction of all counted commands
}

// Hottest returns the ten slots with the most commands, in descending order.
func (l *SlotCounts) Hottest() []SlotLoad {
	const most = 10
	var hot []SlotLoad
	total := int64(0)
	l.Age(time.Now())
	for slot := range l.counts {
		n := int64(l.counts[slot].Load())
		total += n
		if n == 0 || (len(hot) == most && n <= hot[most-1].Samples) {
			continue
		}
		if len(hot) < most {
			hot = append(hot, SlotLoad{})
		}
		i := len(hot) - 1
		for ; i > 0 && hot[i-1].Samples < n; i-- {
			hot[i] = hot[i-1]
		}
		hot[i] = SlotLoad{Slot: uint16(slot), Samples: n}
	}
	for i := range hot {
		hot[i].Share = float64(hot[i].Samples) / float64(total)
	}
	return hot
}
