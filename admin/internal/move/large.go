package move

import (
	"bytes"
	"compress/flate"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/slotmesh/slotmesh/admin/internal/link"
	"github.com/slotmesh/slotmesh/admin/internal/sample"
)

const (
	compression = "rdbcompression"

	// compressesInVain reads samples of a large string to test whether the string can be compressed. These constants
	// are the number of samples and the size of each sample.
	pieces    = 8
	pieceSize = 8 << 10
)

// migrateLarge moves one large key. It then reports an event that says how long the move blocked the source node.
func (p *pair) migrateLarge(ctx context.Context, key sample.Key) (err error) {
	inVain := p.compressesInVain(ctx, key)
	start, ran := time.Now(), false
	if inVain {
		ran, err = p.migrateUncompressed(ctx, key)
	}
	if !ran && err == nil {
		err = p.migrate(ctx, []sample.Key{key})
	}
	if took := time.Since(start); err == nil {
		note := fmt.Sprintf("key %v of %d bytes blocked %v for %v", key, key.Bytes, p.from, took.Round(time.Millisecond))
		p.Report(Event{Note: note, Key: key.Name, Stall: took})
	}
	return err
}

// compressesInVain reports whether MIGRATE would waste time on compressing the key. This happens for a string that
// cannot get smaller, such as an image or encrypted data. The useless compression makes MIGRATE block the source node
// about twice as long. On any error, the result is false.
func (p *pair) compressesInVain(ctx context.Context, key sample.Key) bool {
	source := p.from.In(key.DB)
	replies, err := source.All(ctx, link.Cmd{"CONFIG", "GET", compression}, link.Cmd{"TYPE", key.Name})
	if err != nil || replies[0].Field(compression).Text != "yes" || replies[1].Text != "string" {
		return false
	}
	length, err := source.Do(ctx, "STRLEN", key.Name)
	if err != nil {
		return false
	}
	var cmds []link.Cmd
	for i := range int64(pieces) {
		first := i * length.Int / pieces
		cmds = append(cmds, link.Cmd{"GETRANGE", key.Name, first, first + pieceSize - 1})
	}
	replies, err = source.All(ctx, cmds...)
	return err == nil && incompressible(replies)
}

// incompressible reports whether compression saves less than 5 % of the texts.
func incompressible(texts []link.Reply) bool {
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, flate.BestSpeed) // the level is valid, and a Buffer returns no errors
	size := 0
	for _, text := range texts {
		n, _ := w.Write([]byte(text.Text))
		size += n
	}
	_ = w.Close()
	return packed.Len() > size*95/100
}

// migrateUncompressed moves one key with compression switched off.
//
// One transaction switches compression off, runs MIGRATE, and switches compression on again. So the change never
// affects other commands or snapshots, even if this process dies.
//
// If the source refuses the transaction, `ran` is false and the error is nil.
func (p *pair) migrateUncompressed(ctx context.Context, key sample.Key) (ran bool, err error) {
	migrate, source, err := p.migration(ctx, []sample.Key{key})
	if err != nil {
		return false, err
	}
	off, on := link.Cmd{"CONFIG", "SET", compression, "no"}, link.Cmd{"CONFIG", "SET", compression, "yes"}
	replies, err := source.Transact(ctx, link.Cmd{"CONFIG", "GET", compression}, off, migrate, on)
	if len(replies) == 0 {
		return false, err
	}
	if replies[0].Field(compression).Text == "no" { // compression was already off, but the transaction switched it on; restore the setting
		err = source.Run(ctx, off...)
	}
	return true, errors.Join(replies[2].Err, replies[3].Err, err)
}
