package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/slotmesh/slotmesh/internal/benchmarks/worker"
)

// releasedCommit is the commit of the last release. The benchmarks compare slotmesh with this
// release.
const releasedCommit = "f819ac1"

// benchmarkFolders lists the folders with the code of this program, without slotmesh itself.
//
// To measure the last release, the program is built again. That build takes these folders from the working tree, and
// all other folders from the released commit. So the code in these folders must also compile with that commit.
var benchmarkFolders = []string{"internal/benchmarks", "internal/dialect", "internal/realcluster"}

// buildReleased builds a separate program for the last release of slotmesh, because one program cannot contain two
// versions of slotmesh. It does nothing unless the client worker.Released is selected. Call `remove` after the built
// program has ended.
func (s *settings) buildReleased(ctx context.Context, progress io.Writer) (remove func(), err error) {
	if !slices.ContainsFunc(s.clients, func(c worker.Client) bool { return c.Name == worker.Released }) {
		return func() {}, nil
	}
	dir, err := os.MkdirTemp("", "slotmesh-released-")
	if err != nil {
		return nil, err
	}
	fmt.Fprintf(progress, "building the released commit %s\n", releasedCommit)
	s.launcher.releasedProgram, err = buildIn(ctx, dir)
	if err != nil {
		_ = os.RemoveAll(dir)
		return nil, fmt.Errorf("client %s: %w", worker.Released, err)
	}
	return func() { _ = os.RemoveAll(dir) }, nil
}

// buildIn builds the benchmark program of the last release in the folder dir, and returns the program's path.
func buildIn(ctx context.Context, dir string) (string, error) {
	root, err := findReleased(ctx)
	if err != nil {
		return "", fmt.Errorf("%w, or leave the client out: -clients %s", err, clientsExcept(worker.Released))
	}
	source := filepath.Join(dir, "source")
	if err := checkOut(ctx, root, source); err != nil {
		return "", err
	}
	program := filepath.Join(dir, "benchmarks")
	_, err = output(ctx, filepath.Join(source, "internal/benchmarks"), nil,
		"go", "build", "-buildvcs=false", "-mod=mod", "-o", program, ".")
	return program, err
}

// findReleased returns the root of the git clone that contains the working directory. It returns an
// error if the clone does not have the released commit.
func findReleased(ctx context.Context) (root string, err error) {
	top, err := output(ctx, "", nil, "git", "rev-parse", "--show-toplevel")
	if err != nil {
		return "", fmt.Errorf("run this in a git clone of slotmesh (%w)", err)
	}
	root = strings.TrimSpace(string(top))
	if _, err := output(ctx, root, nil, "git", "cat-file", "-e", releasedCommit+"^{commit}"); err != nil {
		return "", fmt.Errorf("this clone lacks commit %s: run git fetch --unshallow", releasedCommit)
	}
	return root, nil
}

// checkOut writes the files of the released commit to the folder `source`. The files of the
// benchmarks come from the working tree instead.
func checkOut(ctx context.Context, root, source string) error {
	archive, err := output(ctx, root, nil, "git", "archive", "--format=tar", releasedCommit)
	if err != nil {
		return err
	}
	if err := os.Mkdir(source, 0o755); err != nil {
		return err
	}
	if _, err := output(ctx, source, archive, "tar", "-x"); err != nil {
		return err
	}
	for _, folder := range benchmarkFolders {
		to := filepath.Join(source, folder)
		if err := os.RemoveAll(to); err != nil {
			return err
		}
		if err := os.CopyFS(to, os.DirFS(filepath.Join(root, folder))); err != nil {
			return err
		}
	}
	return mergeSums(source)
}

// mergeSums adds the go.sum of the released commit to the go.sum of the benchmarks. The released
// commit may need a module that slotmesh does not need any more.
func mergeSums(source string) error {
	released, err := os.ReadFile(filepath.Join(source, "go.sum"))
	if err != nil {
		return err
	}
	path := filepath.Join(source, "internal/benchmarks/go.sum")
	current, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, append(current, released...), 0o644)
}

// output runs a command in dir and returns its standard output. If the command fails, the error
// contains its standard error.
func output(ctx context.Context, dir string, stdin []byte, name string, args ...string) ([]byte, error) {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Dir, cmd.Stdin = dir, bytes.NewReader(stdin)
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("%w: %s", err, bytes.TrimSpace(exit.Stderr))
	}
	if err != nil {
		return nil, fmt.Errorf("%s %s: %w", name, args[0], err)
	}
	return out, nil
}
