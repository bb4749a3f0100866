package transport

import (
	"sync"
	"time"
)

// A monitor is a mutex with a condition variable that signals changes to the guarded data. Call init before use.
//
// Virtual time can advance while a goroutine waits for a change, because testing/synctest counts sync.Cond.Wait as
// "durably blocked".
type monitor struct {
	sync.Mutex
	changed sync.Cond
}

func (m *monitor) init() { m.changed.L = &m.Mutex }

// sleep waits for a change, but at most until the deadline d. The caller must hold
// the lock, and must check its condition again afterwards.
func (m *monitor) sleep(d *deadline) {
	d.arm(m)
	m.changed.Wait()
}

// setDeadline sets the deadline d to the time t. It wakes the waiting goroutines, so that they
// check the new deadline.
func (m *monitor) setDeadline(d *deadline, t time.Time) {
	m.Lock()
	defer m.Unlock()
	d.at = t
	m.changed.Broadcast()
}

// A deadline limits how long goroutines wait on a monitor. The monitor's mutex guards the deadline.
//
// Setting a deadline must be cheap, because clients set one for each command. So the timer is not changed when a
// deadline is set. It is started only when a goroutine has to wait. If the deadline is extended while the timer runs,
// the timer fires too early. The waiting goroutine then restarts the timer.
type deadline struct {
	at      time.Time // zero: no deadline
	timer   *time.Timer
	firesBy time.Time // the timer fires at this time or earlier; zero if the timer is not running
}

// passed returns true if a deadline is set and has passed.
func (d *deadline) passed() bool { return !d.at.IsZero() && time.Until(d.at) <= 0 }

// arm sets a timer if necessary, so that the waiting goroutines wake up no later than the deadline.
func (d *deadline) arm(m *monitor) {
	if d.at.IsZero() || (!d.firesBy.IsZero() && !d.at.Before(d.firesBy)) {
		return
	}
	d.firesBy = d.at
	if d.timer != nil {
		d.timer.Reset(time.Until(d.at))
		return
	}
	d.timer = time.AfterFunc(time.Until(d.at), func() {
		m.Lock()
		defer m.Unlock()
		d.firesBy = time.Time{}
		m.changed.Broadcast()
	})
}

// drop removes the deadline and stops the timer. It must be called when the
// connection is closed.
func (d *deadline) drop() {
	d.at = time.Time{}
	if d.timer != nil {
		d.timer.Stop()
	}
}
