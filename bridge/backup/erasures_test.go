package backup

import (
	"testing"

	"sluice/bridge/internal/iceberg"
)

func TestRestoreOfAnEarlierHistoryCarriesTheNewestErasures(t *testing.T) {
	ctx, from, store, source := t.Context(), startFake(t, "old"), newVault(t), newVault(t)
	h, o := openTables(t, source), SaveOptions{Store: store, History: source}
	h.put("a")
	earlier, _ := from.saveWith(o)
	noError(t, h.Commit(ctx, func(tx *iceberg.Tx) error {
		tx.Define(correctionsTable, iceberg.Spec{Fields: []iceberg.Field{{ID: 1, Name: "id", Type: iceberg.String}}})
		return nil
	}))
	b := h.Batch()
	defer b.Close(ctx)
	f, err := b.Put(ctx, correctionsTable, 0, []byte("erased"))
	noError(t, err, h.Commit(ctx, func(tx *iceberg.Tx) error { tx.Add(correctionsTable, f); return nil }))
	newest, _ := from.saveWith(o)

	for s, want := range map[*State]string{earlier: "erased", newest: ""} {
		to, got := newVault(t), ""
		noError(t, RestoreHistory(ctx, store, s, to, nil))
		carried, err := to.List(ctx, restoredDir)
		noError(t, err)
		for _, one := range carried {
			data, err := to.Get(ctx, one.Name)
			noError(t, err)
			got += string(data)
		}
		if got != want {
			t.Errorf("the restore of %v has carried %q, want %q", s.Time, got, want)
		}
	}
	noError(t, store.Remove(ctx, historyObject(f)))
	if err := RestoreHistory(ctx, store, earlier, newVault(t), nil); err == nil {
		t.Error("a restore without the erasures succeeds")
	}
}
