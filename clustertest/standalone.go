package clustertest

import (
	"errors"
	"fmt"
)

// checkStandalone validates Config.Standalone and Config.Sentinels, and sets the defaults that follow from them.
func (cfg *Config) checkStandalone() error {
	cfg.Standalone = cfg.Standalone || cfg.Sentinels > 0 || cfg.Parameters["cluster-enabled"] == "no"
	switch {
	case cfg.Sentinels < 0:
		return fmt.Errorf("clustertest: Sentinels is %d: it must not be negative", cfg.Sentinels)
	case !cfg.Standalone:
		return nil
	case cfg.Masters != 0 && cfg.Masters != 1:
		return fmt.Errorf("clustertest: %d masters: without cluster mode there is 1", cfg.Masters)
	case cfg.Elect:
		return errors.New("clustertest: without cluster mode nobody elects: remove Elect and call Promote")
	case cfg.Managed&(OneEndpoint|PortZero) != 0:
		return errors.New("clustertest: OneEndpoint and PortZero need cluster mode: remove them from Managed")
	}
	cfg.Masters = 1
	return nil
}

// A promotion names the master of servers without cluster mode. It stays valid while that master is down.
type promotion struct {
	master *member
	epoch  int64 // number of promotions so far
}

func (c *Cluster) notePromotion(m *member) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.promotion = promotion{m, c.promotion.epoch + 1}
}

func (c *Cluster) lastPromotion() promotion {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.promotion
}
