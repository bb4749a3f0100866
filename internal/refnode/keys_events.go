package refnode

import (
	"fmt"
	"strings"
)

// These are the classes of keyspace events that the node itself emits. Package engine emits all other
// classes.
const (
	evictedEvent = 'e'
	missEvent    = 'm'
)

// usualEvents are the event classes that "A" stands for in notify-keyspace-events.
const usualEvents = "g$lshzxetd"

// notify publishes a keyspace event if notify-keyspace-events asks for it. As in Redis, only the
// subscribers of this node receive it.
func (n *Node) notify(class byte, event, key string) {
	wanted := n.settings.events
	if wanted == "" || strings.IndexByte(wanted, class) < 0 {
		return
	}
	if strings.Contains(wanted, "K") {
		n.deliver(nil, Message{Channel: fmt.Appendf(nil, "__keyspace@%d__:%s", n.keys.id, key), Payload: []byte(event)})
	}
	if strings.Contains(wanted, "E") {
		n.deliver(nil, Message{Channel: fmt.Appendf(nil, "__keyevent@%d__:%s", n.keys.id, event), Payload: []byte(key)})
	}
}

// eventClasses validates a value for notify-keyspace-events. It replaces "A" with the classes that "A" stands for.
func eventClasses(value string) (kept, problem string) {
	const all = usualEvents + "nKEm"
	if value = strings.ReplaceAll(value, "A", usualEvents); strings.Trim(value, all) != "" {
		return "", "Invalid event class character. Use 'Ag$lshzxeKEtmdn'."
	}
	for _, class := range all {
		if strings.ContainsRune(value, class) {
			kept += string(class)
		}
	}
	return kept, ""
}

// shownEventClasses returns notify-keyspace-events as CONFIG GET shows it. Like Redis, it omits the class
// "n" if the value contains "A".
func shownEventClasses(n *Node) string {
	return strings.NewReplacer(usualEvents+"n", "A", usualEvents, "A").Replace(n.settings.events)
}
