package command

// moduleReads contains read commands of modules. The first argument of each command is its only key.
const moduleReads = `
	bf.card bf.exists bf.info bf.mexists bf.scandump
	cf.compact cf.count cf.exists cf.info cf.mexists cf.scandump
	cms.info cms.query
	ft.sugget ft.suglen
	json.arrindex json.arrlen json.get json.objkeys json.objlen json.resp json.strlen json.type
	tdigest.byrank tdigest.byrevrank tdigest.cdf tdigest.info tdigest.max tdigest.min
	tdigest.quantile tdigest.rank tdigest.revrank tdigest.trimmed_mean
	topk.count topk.info topk.list topk.query
	ts.get ts.info ts.range ts.read ts.revrange
	vcard vdim vemb vgetattr vinfo vismember vlinks vrandmember vrange vsim
`

// moduleWrites contains write commands of modules. The first argument of each command is its only key.
const moduleWrites = `
	bf.add bf.insert bf.loadchunk bf.madd bf.reserve
	cf.add cf.addnx cf.del cf.insert cf.insertnx cf.loadchunk cf.reserve
	cms.incrby cms.initbydim cms.initbyprob
	ft.sugadd ft.sugdel
	json.arrappend json.arrinsert json.arrpop json.arrtrim json.clear json.del json.forget
	json.merge json.numincrby json.nummultby json.numpowby json.set json.strappend json.toggle
	tdigest.add tdigest.create tdigest.reset
	topk.add topk.incrby topk.reserve
	ts.add ts.alter ts.create ts.decrby ts.del ts.incrby
	vadd vrem vsetattr
`

// searchReads and searchWrites list the commands that use a search index. These commands have no keys, because the
// name of an index is not a key. Any node can run them: an index covers the whole cluster, and the node queries the
// other nodes itself.
const (
	searchReads = `
	ft._list ft.aggregate ft.aliaslist ft.dictdump ft.explain ft.explaincli ft.hybrid
	ft.info ft.profile ft.search ft.spellcheck ft.syndump ft.tagvals
`
	searchWrites = `
	ft.aliasadd ft.aliasdel ft.aliasupdate ft.alter ft.create ft.dictadd ft.dictdel ft.drop
	ft.dropindex ft.synupdate
`
)

// modules contains the module commands that are not in the lists above.
var modules = []Info{
	{Name: "cms.merge", Arity: -4, Flags: Write, specs: destinationAndCounted},
	{Name: "ft.config", Arity: -2, Flags: Keyless | Container},
	{Name: "ft.config|get", Arity: -3, Flags: Keyless},
	{Name: "ft.config|help", Arity: -2, Flags: Keyless},
	{Name: "ft.config|set", Arity: -4, Flags: Keyless},
	{Name: "ft.cursor", Arity: -2, Flags: Keyless | Container},
	{Name: "ft.cursor|del", Arity: -4, Flags: Keyless},
	{Name: "ft.cursor|profile", Arity: -4, Flags: Keyless},
	{Name: "ft.cursor|read", Arity: -4, Flags: Keyless}, // not ReadOnly, because it moves the cursor
	{Name: "json.debug", Arity: -2, Flags: Container},
	{Name: "json.debug|help", Arity: -2, Flags: ReadOnly | Keyless},
	{Name: "json.debug|memory", Arity: -3, Flags: ReadOnly, Key: 2},
	{Name: "json.mget", Arity: -3, Flags: ReadOnly, Request: MultiShard, specs: []keySpec{{from: 1, last: -2, step: 1}}},
	{Name: "json.mset", Arity: -4, Flags: Write, specs: []keySpec{{from: 1, last: -1, step: 3}}},
	{Name: "tdigest.merge", Arity: -4, Flags: Write, specs: destinationAndCounted},
	{Name: "ts.createrule", Arity: -3, Flags: Write, specs: []keySpec{{from: 1, last: 1, step: 1}}},
	{Name: "ts.deleterule", Arity: -3, Flags: Write, specs: []keySpec{{from: 1, last: 1, step: 1}}},
	{Name: "ts.madd", Arity: -4, Flags: Write, Request: MultiShard, specs: []keySpec{{from: 1, last: -1, step: 3}}},
	{Name: "ts.mget", Arity: -3, Flags: ReadOnly | Keyless},
	{Name: "ts.mrange", Arity: -4, Flags: ReadOnly | Keyless},
	{Name: "ts.mrevrange", Arity: -4, Flags: ReadOnly | Keyless},
	{Name: "ts.nrange", Arity: -5, Flags: ReadOnly, specs: []keySpec{{from: 1, counted: true, first: 1, step: 1}}},
	{Name: "ts.nrevrange", Arity: -5, Flags: ReadOnly, specs: []keySpec{{from: 1, counted: true, first: 1, step: 1}}},
	{Name: "ts.queryindex", Arity: -2, Flags: ReadOnly | Keyless},
	{Name: "ts.querylabels", Arity: -2, Flags: ReadOnly | Keyless},
}

// destinationAndCounted describes the keys of commands with the syntax "destination numkeys key [key ...]".
var destinationAndCounted = []keySpec{{from: 1, step: 1}, {from: 2, counted: true, first: 1, step: 1}}
