// Package documentstest runs a store of documents for a test.
package documentstest

import (
	"context"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/documents"
	"sluice/core/wait"
)

// Run runs a store whose kinds are registered, until the test ends. It returns when the store is loaded.
func Run(t *testing.T, store *documents.Store, options ...kgo.Opt) {
	t.Helper()
	client, err := kgo.NewClient(append(options, kgo.DisableClientMetrics(), kgo.ProducerLinger(0))...)
	if err != nil {
		t.Fatal(err)
	}
	store.Attach(client)
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer client.Close()
		for wait.Sleep(ctx, time.Second) {
			_ = store.Refresh(ctx) // Ready has the failure
		}
	}()
	t.Cleanup(func() {
		cancel()
		<-done
	})
	if err := store.Refresh(ctx); err != nil {
		t.Fatal(err)
	}
}
