//go:build othercommit

package clients

import (
	"context"
	"errors"
)

// SlotmeshUnshared returns an error. This program is built with another commit of slotmesh, which may lack that option.
func SlotmeshUnshared(context.Context, Config) (Client, error) {
	return nil, errors.New("only the slotmesh of the working tree is measured without sharing")
}
