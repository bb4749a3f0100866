//go:build !(linux || darwin || freebsd || netbsd || openbsd)

package main

import "os"

// lockFile does nothing on systems without flock. On these systems, the user must make sure that each node has its own
// directory.
func lockFile(*os.File) error { return nil }
