package admin

import "context"

// MasterInfo describes a master. Keys is 0 if the field Error is set.
type MasterInfo struct {
	Node
	Keys     int64 `json:"keys"`     // in all databases
	Replicas int   `json:"replicas"` // those that answer
}

// Info returns the masters, sorted by address. It only asks the nodes for their state, and checks nothing: see [Admin.Health].
func (a *Admin) Info(ctx context.Context) ([]MasterInfo, error) {
	c, err := a.look(ctx)
	if err != nil {
		return nil, failed("info", err)
	}
	masters := []MasterInfo{}
	for _, n := range c.Nodes {
		if n.IsMaster() {
			masters = append(masters, MasterInfo{Node: describeNode(c, n), Keys: n.Info.Keys(), Replicas: len(c.Replicas(n))})
		}
	}
	return masters, nil
}
