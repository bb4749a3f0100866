package dialect

// Imitated returns the versions that embedded nodes can imitate. The first one is the default.
func Imitated() []Version {
	return []Version{
		{KindRedis, 7, 0, 15}, {KindRedis, 7, 2, 11}, {KindRedis, 7, 4, 7}, {KindRedis, 8, 0, 2}, {KindRedis, 8, 8, 0},
		{KindValkey, 8, 1, 1}, {KindValkey, 9, 1, 2},
	}
}

// A Feature is a behaviour that Redis 7.0 does not have. The slice lists the first version of Redis and the first
// version of Valkey that are known to have the behaviour. Package difftest checks these versions against real servers.
type Feature []Version

// Has reports whether a version has a feature.
func (v Version) Has(f Feature) bool { return v.AtLeast(f...) }

// These variables name the versions in which features first appear. since72 includes Valkey too, because Valkey began
// as a copy of Redis 7.2.
var (
	since72      = Feature{Redis(7, 2), Valkey(8, 1)}
	since74      = Feature{Redis(7, 4), Valkey(8, 1)}
	sinceRedis74 = Feature{Redis(7, 4)}
	sinceRedis8  = Feature{Redis(8, 0)}
	sinceRedis88 = Feature{Redis(8, 8)}
	sinceValkey8 = Feature{Valkey(8, 1)}
	sinceValkey9 = Feature{Valkey(9, 1)}
)

// These features add commands or options.
var (
	ClientInfo      = since72                            // CLIENT SETINFO and NO-TOUCH
	RankWithScore   = since72                            // ZRANK WITHSCORE
	ScanNoValues    = since74                            // HSCAN NOVALUES
	SortPatterns    = since74                            // the options BY and GET of SORT, if their patterns refer to keys in the same slot
	ReadLastEntry   = since74                            // XREAD accepts "+" as the ID of the last entry
	FieldExpiry     = Feature{Redis(7, 4), Valkey(9, 1)} // HEXPIRE and related commands
	FieldCommands   = Feature{Redis(8, 0), Valkey(9, 1)} // HGETEX, HSETEX and HGETDEL
	ValkeyOptions   = sinceValkey8                       // SET IFEQ, ZSCAN NOSCORES, BITCOUNT without an end, CLIENT CAPA
	ServerAPI       = sinceValkey8                       // scripts may write server.call for redis.call
	DeleteIfEqual   = sinceValkey9                       // DELIFEQ
	WaitForAOF      = since72                            // WAITAOF
	ShardIDs        = since72                            // CLUSTER MYSHARDID
	Conditions      = sinceRedis88                       // DELEX, DIGEST, and SET with IFEQ, IFNE, IFDEQ and IFDNE
	StreamDeletes   = sinceRedis88                       // XDELEX and XACKDEL
	SetManyExpiring = Feature{Redis(8, 8), Valkey(9, 1)} // MSETEX
)

// These features change replies.
var (
	ShortDoubles     = since72 // scores have as few digits as possible
	MoreListpacks    = since72 // small lists and sets are listpacks
	ResetEndsNoEvict = since72 // RESET turns CLIENT NO-EVICT off
	DeletedIDCheck   = since72 // XSETID refuses an ID below that of a deleted entry
	NamedDenials     = since72 // a NOPERM error contains the user name
	// With the feature ActiveConsumers, XREADGROUP creates its consumer even if it finds no entries. Also, XINFO
	// reports the consumer's last successful read.
	ActiveConsumers = since72
	// With RetriedReads, a blocked XREADGROUP runs again when it wakes up. So it returns the same errors as an
	// XREADGROUP that does not block. Also, scripts may use the BLOCK option.
	RetriedReads     = since72
	EarlyBitChecks   = since74              // BITCOUNT and BITPOS check their arguments before the key
	TrimmedLag       = Feature{Redis(7, 2)} // the lag of a group does not count trimmed entries
	ShortCoordinates = sinceRedis8          // geo coordinates are printed with as few digits as possible
	PastTimeExpires  = sinceValkey8         // an expiry time in the past causes the event "expired" instead of "del"
	MoreStreamInfo   = sinceRedis88         // XINFO STREAM has fields on idempotent producers and on XNACK
	ShortUnknown     = sinceRedis88         // the error for an unknown command without arguments does not mention them
	NamedMember      = sinceValkey9         // if a geo search is centred on a missing member, the error names that member
)
