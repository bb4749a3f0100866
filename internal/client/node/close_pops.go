package node

import "sync"

// CloseAfterPops is like Close, but lets the pops that were sent get their replies: see conn.Conn.CloseAfterPops.
func (p *Pool) CloseAfterPops() {
	var closing sync.WaitGroup
	for _, c := range p.closeForNew() {
		closing.Go(c.CloseAfterPops)
	}
	closing.Wait()
	p.Close()
}
