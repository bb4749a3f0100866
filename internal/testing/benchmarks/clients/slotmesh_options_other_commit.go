//go:build othercommit

package clients

import (
	"context"
	"errors"
)

// This program is built with another commit of slotmesh, which may lack the options of these clients.
var errOtherCommit = errors.New("only the slotmesh of the working tree is measured with options")

// SlotmeshUnshared returns an error.
func SlotmeshUnshared(context.Context, Config) (Client, error) { return nil, errOtherCommit }

// SlotmeshSmallValues returns an error.
func SlotmeshSmallValues(context.Context, Config) (Client, error) { return nil, errOtherCommit }

// SlotmeshHedged returns an error.
func SlotmeshHedged(context.Context, Config) (Client, error) { return nil, errOtherCommit }
