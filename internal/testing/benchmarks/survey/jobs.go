package main

// Inputs and servers that several jobs have.
var (
	fewKeys  = input{callers: 32, count: 10, bytes: 64}
	manyKeys = input{count: 10_000, bytes: 64}

	smallValues = input{callers: 64, bytes: 64}
	largeValues = input{callers: 64, bytes: 20 * kilobyte}

	fewElements  = input{callers: 64, count: 10, bytes: 32}
	manyElements = input{count: 10_000, bytes: 32}

	shortSequence = input{count: 1000, bytes: 64}
	longSequence  = input{count: 50_000, bytes: 64}

	thirtyShards = siteKind{shards: 30}
	withReplicas = siteKind{replicas: 1}
	overTLS      = siteKind{tls: true}
	forOps       = siteKind{forOps: true}
)

// jobs are the rows of the table. The package comment says how to add one.
var jobs = []job{
	{name: "Get, one caller", run: get, small: input{bytes: 64}, large: input{bytes: megabyte}},
	{name: "Get, some callers", run: get, small: smallValues, large: largeValues},
	{name: "Get, many callers", run: get, small: input{callers: 1024, bytes: 64}, large: input{callers: 1024, bytes: 20 * kilobyte}},
	{name: "Set, one caller", run: set, small: input{bytes: 64}, large: input{bytes: megabyte}},
	{name: "Set, some callers", run: set, small: smallValues, large: largeValues},
	{name: "Set, many callers", run: set, small: input{callers: 1024, bytes: 64}, large: input{callers: 1024, bytes: 20 * kilobyte}},
	{name: "HGetAll", run: hGetAll, small: fewElements, large: manyElements, unit: "fields"},
	{name: "LRange", run: lRange, small: fewElements, large: manyElements, unit: "elements"},
	{name: "Script.Run", run: runScript, small: smallValues, large: largeValues},
	{name: "AutoPipeline", run: autoPipeline, small: smallValues, large: largeValues},
	{name: "AsyncAutoPipeline", run: asyncAutoPipeline, small: fewKeys, large: manyKeys, unit: "keys"},
	{name: "Get through RedisOptions", run: plainBridge, small: smallValues, large: largeValues},
	{name: "Get through RedisClusterOptions", run: clusterBridge, small: smallValues, large: largeValues},
	{name: "Pipeline through RedisOptions", run: plainBridge, small: fewKeys, large: manyKeys, unit: "keys"},
	{name: "First reply of a new client", run: firstReply, small: input{shards: 3}, large: input{shards: 30}},

	{name: "MGet", run: mGet, small: fewKeys, large: manyKeys, unit: "keys"},
	{name: "MSet", run: mSet, small: fewKeys, large: manyKeys, unit: "keys"},
	{name: "Unlink", run: unlink, small: fewKeys, large: manyKeys, unit: "keys"},
	{name: "batch.MGet", run: batchMGet, small: fewKeys, large: manyKeys, unit: "keys"},
	{name: "batch.MSet", run: batchMSet, small: fewKeys, large: manyKeys, unit: "keys"},
	{name: "batch.Unlink", run: batchUnlink, small: fewKeys, large: manyKeys, unit: "keys"},
	{name: "batch.Do", run: batchDo, small: input{callers: 32, count: 10}, large: input{count: 10_000}, unit: "INCR"},
	{name: "Pipeline", run: pipeline, small: input{callers: 32, count: 10}, large: input{count: 10_000}, unit: "INCR"},
	{name: "batch.MGetSeq", run: mGetSeq, small: shortSequence, large: longSequence, unit: "keys"},
	{name: "batch.MSetSeq", run: mSetSeq, small: shortSequence, large: longSequence, unit: "keys"},
	{name: "Scan", run: scan, small: input{count: 1000}, large: input{count: 50_000}, unit: "keys"},
	{name: "ScanAll", run: scanAll, small: input{count: 1000}, large: input{count: 50_000}, unit: "keys"},
	{name: "UnlinkAll", run: unlinkAll, small: input{count: 1000}, large: input{count: 20_000}, unit: "keys"},

	{name: "batch.MGetAs", run: mGetAs, small: fewKeys, large: manyKeys, unit: "keys"},
	{name: "batch.MSetAs", run: mSetAs, small: fewKeys, large: manyKeys, unit: "keys"},
	{name: "batch.MGetAs, bytes", run: mGetBytes, small: smallChunks, large: largeChunks, unit: "keys"},
	{name: "batch.MGetAs, bytes into a pool", run: mGetIntoPool, small: smallChunks, large: largeChunks, unit: "keys"},
	{name: "batch.MSetAs, bytes", run: mSetBytes, small: smallChunks, large: largeChunks, unit: "keys"},
	{name: "batch.HMGetAs", run: hMGetAs, small: fewKeys, large: manyKeys, unit: "keys"},
	{name: "batch.HSetAs", run: hSetAs, small: fewKeys, large: input{count: 5000, bytes: 64}, unit: "keys"},
	{name: "batch.Transactions", run: transactions, small: fewKeys, large: input{count: 5000, bytes: 64}, unit: "keys"},

	{name: "TxPipeline", run: txPipeline, small: input{callers: 32, count: 3}, large: input{count: 5000}, unit: "INCR"},
	{name: "Watch", run: watch, small: input{callers: 16, bytes: 64}, large: input{callers: 16, bytes: 20 * kilobyte}},
	{name: "Update", run: update, small: smallValues, large: largeValues},
	{name: "Update, JSON", run: updateJSON, small: smallValues, large: largeValues},

	{name: "Cache hit, Get", run: cacheHit, small: input{callers: 8, bytes: 64}, large: input{callers: 8, bytes: 20 * kilobyte}},
	{name: "Cache hit, HGetAll", run: cacheHitOfHash, small: input{callers: 8, count: 10}, large: input{callers: 8, count: 1000}, unit: "fields"},
	{name: "Cache hit, Get, ShareValues", run: sharingValues(cacheHit), small: input{callers: 8, bytes: 64}, large: input{callers: 8, bytes: 20 * kilobyte}},
	{name: "Cache hit, HGetAll, ShareValues", run: sharingValues(cacheHitOfHash), small: input{callers: 8, count: 10}, large: input{callers: 8, count: 1000}, unit: "fields"},
	{name: "Cache miss, Get", run: cacheMiss, small: smallValues, large: largeValues},
	{name: "Cache miss, HGetAll", run: cacheMissOfHash, small: input{callers: 32, count: 10}, large: input{callers: 8, count: 1000}, unit: "fields"},
	{name: "Full cache, Get and Set", run: fullCache, small: smallValues, large: largeValues},
	{name: "Loader, hits", run: loaderHits, small: fewKeys, large: input{callers: 4, count: 500, bytes: 64}, unit: "IDs"},
	{name: "Loader, misses", run: loaderMisses, small: fewKeys, large: input{callers: 4, count: 500, bytes: 64}, unit: "IDs"},
	{name: "GetOrLoad, hits", run: getOrLoadHits, small: smallValues, large: largeValues},
	{name: "GetOrLoad, misses", run: getOrLoadMisses, small: smallValues, large: largeValues},

	{name: "XAdd", run: xAdd, small: smallValues, large: largeValues},
	{name: "XReadGroup and XAck", run: xReadGroup, small: input{callers: 16, count: 1, bytes: 64}, large: input{callers: 4, count: 500, bytes: 64}, unit: "at a time"},
	{name: "BLPop", run: blPop, small: input{callers: 32, bytes: 64}, large: input{callers: 32, bytes: 20 * kilobyte}},
	{name: "Publish", run: publish(plain), small: smallValues, large: input{callers: 64, bytes: 4 * kilobyte}},
	{name: "SPublish", run: publish(sharded), small: smallValues, large: largeValues},
	{name: "Messages", run: receive(plain, listenWithLoop), small: input{count: 2000, bytes: 64}, large: input{count: 100, bytes: 20 * kilobyte}, unit: "messages"},
	{name: "Messages, many subscribers", run: receive(sharded, listenWithLoop), small: input{callers: 10, count: 200, bytes: 64}, large: input{callers: 200, count: 50, bytes: 64}, unit: "messages"},
	{name: "Receive", run: receive(plain, listenWithPubSub), small: input{count: 2000, bytes: 64}, large: input{count: 100, bytes: 20 * kilobyte}, unit: "messages"},
	{name: "Receive, sharded", run: receive(sharded, listenWithPubSub), small: input{count: 2000, bytes: 64}, large: input{count: 100, bytes: 20 * kilobyte}, unit: "messages"},
	{name: "Receive, many subscribers", run: receive(sharded, listenWithPubSub), small: input{callers: 10, count: 200, bytes: 64}, large: input{callers: 200, count: 50, bytes: 64}, unit: "messages"},
	{name: "SSubscribe and Close", run: subscribeAndLeave, small: input{callers: 16, count: 1}, large: input{callers: 16, count: 100}, unit: "at a time"},

	{name: "MGet, 30 shards", run: mGet, small: fewKeys, large: manyKeys, unit: "keys", servers: thirtyShards},
	{name: "MSet, 30 shards", run: mSet, small: fewKeys, large: manyKeys, unit: "keys", servers: thirtyShards},
	{name: "batch.MGet, 30 shards", run: batchMGet, small: fewKeys, large: manyKeys, unit: "keys", servers: thirtyShards},
	{name: "batch.MSet, 30 shards", run: batchMSet, small: fewKeys, large: manyKeys, unit: "keys", servers: thirtyShards},
	{name: "Get, TLS", run: get, small: smallValues, large: largeValues, servers: overTLS},
	{name: "MGet, TLS", run: mGet, small: fewKeys, large: manyKeys, unit: "keys", servers: overTLS},
	{name: "batch.MSet, WithReplicas", run: mSetWithReplicas, small: fewKeys, large: manyKeys, unit: "keys", servers: withReplicas},
	{name: "Script.Run, TLS, one caller", run: runScript, small: input{bytes: 64}, large: input{bytes: 20 * kilobyte}, servers: overTLS},
	{name: "Script.Run, TLS, some callers", run: runScript, small: smallValues, large: largeValues, servers: overTLS},
	{name: "Script.Run, TLS, many callers", run: runScript, small: input{callers: 512, bytes: 64}, large: input{callers: 512, bytes: 20 * kilobyte}, servers: overTLS},
	{name: "Get, replicas", run: get, small: smallValues, large: largeValues, servers: withReplicas},
	{name: "Get, replicas and Hedge", run: hedgedGet, small: smallValues, large: largeValues, servers: withReplicas},
	{name: "Get through RedisClusterOptions, replicas", run: clusterBridge, small: smallValues, large: largeValues, servers: withReplicas},
	{name: "Get, standalone", run: get, small: smallValues, large: largeValues, servers: siteKind{standalone: true}},
	{name: "Set, Sentinel", run: set, small: smallValues, large: largeValues, servers: siteKind{sentinels: 1}},

	{name: "ops backup", run: opsBackup, small: input{count: 1000}, large: input{count: 100_000}, unit: "keys", servers: forOps},
	{name: "ops restore", run: opsRestore, small: input{count: 1000}, large: input{count: 100_000}, unit: "keys", servers: forOps},
	{name: "ops import", run: opsImport, small: input{count: 100, bytes: 64}, large: input{count: 1000, bytes: 4 * kilobyte}, unit: "keys", servers: forOps},
	{name: "ops skew", run: opsSkew, small: input{count: 1000}, large: input{count: 50_000}, unit: "keys", servers: forOps},
	{name: "ops health", run: opsHealth, small: input{shards: 3}, large: input{shards: 12}, servers: forOps},
	{name: "ops reshard", run: opsReshard, small: input{count: 10}, large: input{count: 1000}, unit: "keys a slot", servers: forOps},
	{name: "ops rebalance", run: opsRebalance, small: input{count: 10}, large: input{count: 1000}, unit: "keys a slot", servers: forOps},
}
