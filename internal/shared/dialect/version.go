package dialect

import (
	"fmt"
	"slices"
	"strings"
)

// Kind says which product a server is: Redis or Valkey.
type Kind string

// The kinds of servers.
const (
	KindRedis  Kind = "Redis"
	KindValkey Kind = "Valkey"
)

// Version is the kind and the version of a server.
type Version struct {
	Kind                Kind
	Major, Minor, Patch int
}

// Redis returns the Version for Redis major.minor.0.
func Redis(major, minor int) Version { return Version{Kind: KindRedis, Major: major, Minor: minor} }

// Valkey returns the Version for Valkey major.minor.0.
func Valkey(major, minor int) Version { return Version{Kind: KindValkey, Major: major, Minor: minor} }

// AtLeast reports whether v is equal to or newer than one of the given versions. It compares only versions of the same
// kind (Redis or Valkey).
func (v Version) AtLeast(oldest ...Version) bool {
	return slices.ContainsFunc(oldest, func(o Version) bool {
		return v.Kind == o.Kind && slices.Compare([]int{v.Major, v.Minor, v.Patch}, []int{o.Major, o.Minor, o.Patch}) >= 0
	})
}

// String returns a text such as "Valkey 9.1.0".
func (v Version) String() string {
	return fmt.Sprintf("%s %d.%d.%d", v.Kind, v.Major, v.Minor, v.Patch)
}

// ParseVersion parses what a server prints for the option --version.
func ParseVersion(text string) (Version, error) {
	name, number, _ := strings.Cut(text, " v=")
	v := Version{Kind: KindValkey}
	if strings.HasPrefix(name, "Redis") {
		v.Kind = KindRedis
	}
	if _, err := fmt.Sscanf(number, "%d.%d.%d", &v.Major, &v.Minor, &v.Patch); err != nil {
		return Version{}, fmt.Errorf("no version in %q", text)
	}
	return v, nil
}

// Number returns a text such as "9.1.0".
func (v Version) Number() string { return fmt.Sprintf("%d.%d.%d", v.Major, v.Minor, v.Patch) }

// Name returns a text such as "valkey-9.1".
func (v Version) Name() string {
	return fmt.Sprintf("%s-%d.%d", strings.ToLower(string(v.Kind)), v.Major, v.Minor)
}

// AsRedis returns the version of Redis that v reports. Valkey reports the version from which it was forked.
func (v Version) AsRedis() Version {
	if v.Kind == KindValkey {
		return Version{KindRedis, 7, 2, 4}
	}
	return v
}

// RDB returns the highest RDB format version that v can read. v must be one of the [Imitated] versions.
func (v Version) RDB() uint16 {
	switch {
	case v.Has(sinceValkey9):
		return 80
	case v.Has(sinceRedis74):
		return 12
	case v.Has(since72):
		return 11
	}
	return 10
}
