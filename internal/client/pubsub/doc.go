// Package pubsub subscribes to channels of a whole cluster.
//
// The application uses an ordinary redis.PubSub. It is connected to a [Subscriber], which imitates a RESP2 server in
// memory. A hub subscribes on the right nodes for its Subscribers, with one connection per node. [Hubs] give each of the
// first Subscribers a hub of its own, and all further ones share a hub. A loop of [Hubs.Messages] reads the queue of its
// Subscriber directly, and loops for the same topics have one hub together.
//
//	redis.PubSub -- Subscriber ----- hub --+-- link -- node
//	                                       +-- link -- node
//	redis.PubSub -- Subscriber --+
//	redis.PubSub -- Subscriber --+-- hub ----- link -- node
//
// When a connection breaks, a slot moves or a master fails over, the hub subscribes again. Messages may be lost during
// such an interruption, or when the application reads too slowly. The application can detect a possible loss: it
// receives the confirmation of its subscription a second time. The same signal precedes messages that may come twice.
//
// Only a connection shows whether its server can crash at the piled-up messages of different Subscribers. If the shared hub
// finds such a server, it subscribes to nothing there, and moves all its Subscribers to hubs of their own.
//
// Inside the hub, the type `core` makes all decisions. It does no I/O and reads no clock. Its central method is
// core.placeTopics, which sends the commands that move each subscription to the right node.
//
// # Confirmations and errors
//
// While a call waits for its subscription, go-redis delivers no messages of this PubSub. Unsubscribe and its kin return at
// once. If no other PubSub shares the subscription, their confirmation comes when the node has ended the subscription, and so no
// longer counts the client as a subscriber.
//
// An error names one of its channels, and each channel gets its *redis.Subscription when it works. A later call that is
// refused gets a new error, unless one is still unread. PubSub.Channel hides errors, and sleeps for 100 ms when one follows
// another.
//
// If a master is unavailable, a reader of keyspace notifications gets a *redis.Subscription when the client has subscribed
// there again, or at its successor. A new reader first gets an error after 5 s, which names the master, and its
// *redis.Subscription once all masters are subscribed.
//
// # A node that stalls
//
// A node that is only slow still has the messages of that time, so the client keeps its connection. It sends PING after a
// second without data, on one of its connections to that node.
//
//   - After 1 s without a reply, it subscribes to classic channels and patterns at another node too, and delivers the
//     messages of that node.
//   - After ReadTimeout, and at least 2 s, it counts shard channels and keyspace notifications as interrupted, and tries a
//     second connection. If that works, it replaces the first.
//
// If the node replies, its subscriptions return to it, and the reader gets a *redis.Subscription. The messages of the stall
// then arrive from its beginning, also those that the other node has delivered. If the cluster replaces the node, the
// client closes the connection.
//
// # A node that leaves
//
// Every second, the client sends CLUSTER INFO to one master, and to each replica that has a subscription. It loads the slot
// map when these checks start, and when the number of nodes or the epoch changes. Servers without cluster mode are not
// checked, nor is any other map without node IDs. If such a map has one shard, all subscriptions are at its master.
package pubsub
