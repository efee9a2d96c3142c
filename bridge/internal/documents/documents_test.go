package documents_test

import (
	"errors"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice/bridge/internal/documents"
	"sluice/bridge/internal/documents/documentstest"
)

func bridges(t *testing.T, n int) (kinds []*documents.Kind[int]) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	for range n {
		store := documents.New(nil)
		kinds = append(kinds, documents.Of[int](store, "number", 2))
		documentstest.Run(t, store, kgo.SeedBrokers(cluster.ListenAddrs()...))
	}
	return kinds
}

func TestOneOfSimultaneousEditsSucceeds(t *testing.T) {
	kinds := bridges(t, 3)
	for version := range int64(10) {
		var all sync.WaitGroup
		errs, succeeded := make([]error, len(kinds)), 0
		for i, k := range kinds {
			all.Go(func() { _, errs[i] = k.Put(t.Context(), "ana", "a", version, i) })
		}
		all.Wait()
		for i, err := range errs {
			if err == nil {
				succeeded++
			} else if !errors.Is(err, documents.ErrConflict) {
				t.Fatal(err)
			}
			if d, _ := kinds[i].Get("a"); d.Version != version+1 || errs[d.Value] != nil {
				t.Fatalf("bridge %d has %+v after %v", i, d, errs)
			}
		}
		if succeeded != 1 {
			t.Fatalf("version %d: %v", version, errs)
		}
	}
}

func TestDeletionAndLimit(t *testing.T) {
	k := bridges(t, 1)[0]
	put := func(id string, version int64) error {
		_, err := k.Put(t.Context(), "ana", id, version, 7)
		return err
	}
	for i, step := range []struct{ got, want error }{
		{put("a", 0), nil},
		{put("a", 0), documents.ErrConflict},
		{put("b", 0), nil},
		{put("c", 0), documents.ErrInvalid},
		{put("", 0), documents.ErrInvalid},
		{k.Delete(t.Context(), "ana", "a", 2), documents.ErrConflict},
		{k.Delete(t.Context(), "ana", "a", 1), nil},
		{put("a", 1), documents.ErrConflict},
		{put("a", 0), nil},
	} {
		if !errors.Is(step.got, step.want) {
			t.Errorf("step %d: got %v, want %v", i, step.got, step.want)
		}
	}
	if d, _ := k.Get("a"); d.Version != 3 || d.Author != "ana" {
		t.Errorf("the recreated document is %+v", d)
	}
}
