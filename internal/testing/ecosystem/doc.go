// Package ecosystem tests that well-known libraries for go-redis work unchanged with a slotmesh client. The tests only
// replace redis.NewClusterClient with slotmesh.NewClusterClient. Libraries that take only a concrete client get
// one from slotmesh.Client.RedisOptions or RedisClusterOptions.
//
// It also tests that the clients rueidis, go-redis, ioredis and node-redis work with clustertest, and that a Loader caches the
// types of well-known libraries.
//
// The package is in a module of its own, so the main module does not depend on the libraries.
package ecosystem
