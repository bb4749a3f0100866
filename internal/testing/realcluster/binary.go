package realcluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/slotmesh/slotmesh/internal/shared/dialect"
)

// serverVariable is the environment variable with the path of a redis-server or valkey-server.
const serverVariable = "SLOTMESH_SERVER"

// Find returns the path of the server that this package starts: the value of SLOTMESH_SERVER, or
// else the redis-server on PATH. If there is no server, the error says how to get one.
func Find() (path string, err error) {
	if named := os.Getenv(serverVariable); named != "" {
		if path, err = exec.LookPath(named); err != nil {
			return "", fmt.Errorf("realcluster: set %s to the absolute path of a redis-server or valkey-server: %w",
				serverVariable, err)
		}
		return filepath.Abs(path) // a relative path would break, because each server runs in its own directory
	}
	path, err = exec.LookPath("redis-server")
	if err != nil {
		return "", fmt.Errorf("realcluster: no redis-server: "+
			"apt-get install redis-server, or brew install redis: %w", err)
	}
	return path, nil
}

// FindTool returns the path of a program such as redis-cli. If SLOTMESH_SERVER is set, it looks only in that server's
// directory, and also accepts the Valkey equivalent, such as valkey-cli.
func FindTool(name string) (path string, err error) {
	if os.Getenv(serverVariable) == "" {
		if path, err = exec.LookPath(name); err != nil {
			return "", fmt.Errorf("no %s: apt-get install redis-tools, or brew install redis: %w", name, err)
		}
		return path, nil
	}
	server, err := Find()
	if err != nil {
		return "", err
	}
	names := []string{name, strings.Replace(name, "redis", "valkey", 1)}
	if strings.HasPrefix(filepath.Base(server), "valkey") {
		names[0], names[1] = names[1], names[0] // prefer the Valkey name, because the directory may also contain the Redis programs
	}
	for _, name := range names {
		if path, err = exec.LookPath(filepath.Join(filepath.Dir(server), name)); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("no %s beside the server that %s names: %w", names[0], serverVariable, err)
}

// Version identifies the product (Redis or Valkey) and the version number of a server.
type Version = dialect.Version

// Redis returns a version of Redis, for [RequireAtLeast].
func Redis(major, minor int) Version { return dialect.Redis(major, minor) }

// Valkey returns a version of Valkey, for [RequireAtLeast].
func Valkey(major, minor int) Version { return dialect.Valkey(major, minor) }

// versionOf asks a server program for its version. The version determines which directives and
// commands can be used.
func versionOf(ctx context.Context, binary string) (Version, error) {
	out, err := exec.CommandContext(ctx, binary, "--version").Output()
	if err != nil {
		return Version{}, fmt.Errorf("%s --version: %w", binary, err)
	}
	v, err := dialect.ParseVersion(string(out))
	if err != nil {
		return Version{}, fmt.Errorf("%s --version: %w", binary, err)
	}
	return v, nil
}
