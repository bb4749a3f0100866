// Package batch runs commands over many keys that may be anywhere in a cluster, and reports what happened to each key.
//
//	client := slotmesh.NewClusterClient(&redis.ClusterOptions{Addrs: []string{"127.0.0.1:7000"}})
//	defer client.Close()
//
//	users, err := batch.MGet(ctx, client, []string{"user:1", "user:2", "user:3"})
//	if err != nil {
//		return err // after a *PartialError, users still has the other keys
//	}
//	for key, user := range users.All() {
//		fmt.Println(key, user.Data, user.OK)
//	}
//
// The client's own MGet, MSet and Del also accept keys in several slots, and are enough for a few keys. This package
// offers more:
//
//   - Read: [MGet], or [MGetAs] and [HMGetAs] for your own types. To load missing keys from a database, use
//     slotmesh.Loader.
//   - Write or delete: [MSet], [MSetEx], [MSetAs], [HSetAs] and [Del].
//   - Run a list of any commands: [Do]. Run several commands for each key, atomically: [Transactions].
//   - See which keys have failed, and repeat them: [PartialError], [Outcomes] and [Outcomes.Retry].
//   - Handle more keys than fit into memory: [MGetSeq], [MSetSeq], [MSetAsSeq] and [UnlinkSeq].
//   - Control what is sent: [Strategy], [Limits] and [NewPlan].
//
// A call is divided by slot, so it is atomic only if its keys share one: see [Native].
//
// The context limits the whole call. The client's options for timeouts, retries and replica reads apply, and its hooks
// see the commands as pipelines, in a large call several at once. A call survives moving slots. To outlast a
// failover, it needs enough time: see [github.com/slotmesh/slotmesh.Retry].
package batch
