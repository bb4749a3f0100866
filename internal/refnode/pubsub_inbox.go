package refnode

import "sync"

// An inbox holds messages from other nodes until they are delivered to the local subscribers.
type inbox struct {
	mu         sync.Mutex
	messages   []Message
	delivering bool // the method deliverInbox is running
}

// ReceiveMessage delivers a message from another node to the subscribers of this node. It returns
// at once. Messages are delivered in the order of the calls. They are lost if this node is closed
// or paused.
func (n *Node) ReceiveMessage(m Message) {
	n.inbox.mu.Lock()
	defer n.inbox.mu.Unlock()
	if !n.inbox.delivering {
		n.inbox.delivering = n.sessions.unlessClosed(func() { n.goroutines.Go(n.deliverInbox) })
	}
	if n.inbox.delivering {
		n.inbox.messages = append(n.inbox.messages, m)
	}
}

func (n *Node) deliverInbox() {
	for messages := n.inbox.take(); messages != nil; messages = n.inbox.take() {
		if !n.acquireUnlessPaused(nil) {
			continue
		}
		for _, m := range messages {
			n.deliver(nil, m)
		}
		n.release()
	}
}

// take removes all messages from the inbox and returns them. If the inbox is empty, take returns nil and clears
// i.delivering. The calling goroutine must then exit.
func (i *inbox) take() []Message {
	i.mu.Lock()
	defer i.mu.Unlock()
	messages := i.messages
	i.messages = nil
	i.delivering = len(messages) > 0
	return messages
}
