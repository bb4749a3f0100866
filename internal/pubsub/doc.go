// Package pubsub subscribes to channels of a whole cluster.
//
// The application uses an ordinary redis.PubSub. It is connected to a [Subscriber], which imitates a RESP2 server in
// memory. A [Hub] collects the subscriptions of all Subscribers and makes them at the right nodes, with one connection
// per node.
//
//	redis.PubSub -- Subscriber --+
//	redis.PubSub -- Subscriber --+-- Hub --+-- link -- node
//	redis.PubSub -- Subscriber --+         +-- link -- node
//
// When a connection breaks, a slot moves or a master fails over, the Hub subscribes again. Messages may be lost during
// such an interruption, or when the application reads too slowly. To signal a possible loss, the Subscriber repeats the
// confirmation of the subscription.
//
// The type core makes all decisions. It does no I/O and reads no clock. core.settle compares the wanted subscriptions
// with those that the nodes have confirmed.
package pubsub
