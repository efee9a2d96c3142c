package ingest

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"sluice/core/vfs"
	"sluice/edge/buffer"
)

// The journal's notes stay until its next checkpoint. A log that is at its budget does not grow, and the checkpoint has to come all the same.
func TestNotesDoNotFillTheBufferForGood(t *testing.T) {
	disk := vfs.NewMem()
	b, err := buffer.Open(buffer.Options{FS: disk, Dir: "buffer", BudgetBytes: 1 << 20, WhenFull: buffer.DropOldest, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	j, err := OpenJournal(disk, "journal.position", b, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()
	running.Go(func() { b.Run(ctx) })
	for !b.Full() {
		ticket, err := b.PutTicket(ctx, &buffer.Entry{Note: AppendNote(nil, 'x', make([]byte, 4<<10))})
		if err == nil {
			err = ticket.Wait(ctx)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	b.Confirm(b.Synced())
	running.Go(func() { j.Run(ctx) })
	if err := b.Room(ctx, true); err != nil {
		t.Fatalf("the core has everything, and messages are still refused: %v", b.Why())
	}
}
