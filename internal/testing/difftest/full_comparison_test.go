//go:build integration

package difftest

import "fmt"

// readKeys reads the keys on both sides and compares the replies. For each key, it tries one read command per data
// type. The command for the key's actual type succeeds, and the others return an error.
func (d *comparer) readKeys(at connID, keys []string, asking bool) error {
	var commands []command
	for _, key := range keys {
		for _, c := range []command{
			newCommand(exact, "TYPE "+key), newCommand(millis, "PTTL "+key),
			newCommand(exact, "GET "+key), newCommand(exact, "LRANGE "+key+" 0 -1"),
			newCommand(sorted, "SMEMBERS "+key), newCommand(pairs, "HGETALL "+key),
			newCommand(exact, "ZRANGE "+key+" 0 -1 WITHSCORES"), newCommand(exact, "XRANGE "+key+" - +"),
		} {
			if asking {
				commands = append(commands, newCommand(exact, "ASKING"))
			}
			commands = append(commands, c)
		}
	}
	_, err := d.exchange(at, commands...)
	return err
}

// fullComparison is a step that compares the cluster state and all keys of every node.
type fullComparison struct{}

func (fullComparison) run(d *comparer) error {
	for node := range nodes {
		at := connID{node, cleanConn}
		if _, err := d.exchange(at, newCommand(nodesText, "CLUSTER NODES"), newCommand(exact, "CLUSTER SLOTS"),
			newCommand(sorted, "CLUSTER SHARDS"), newCommand(infoText, "CLUSTER INFO"), newCommand(sorted, "KEYS *")); err != nil {
			return fmt.Errorf("audit: %w", err)
		}
		for slot := range slots {
			if err := d.readKeys(at, keysOf(slot), true); err != nil {
				return fmt.Errorf("audit: %w", err)
			}
		}
	}
	return nil
}
