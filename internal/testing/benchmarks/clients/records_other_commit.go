//go:build othercommit

package clients

import (
	"context"
	"errors"
)

// NewRecordWriter returns an error. This program is built with another commit of slotmesh, which may have no such calls.
func NewRecordWriter(context.Context, string, bool, Config, string) (RecordWriter, error) {
	return nil, errors.New("records are written only with the slotmesh of the working tree")
}
