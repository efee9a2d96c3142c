package site

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"sluice/bridge/internal/access/grant"
	"sluice/core/inventory"
	"sluice/core/payload"
	"sluice/core/payload/decode"
)

func (w *town) choices(ctx context.Context, query string) string {
	var out []string
	for _, c := range must(w.listChoices(ctx, get(query))).Choices {
		if c.Key == "id" {
			c.Value = c.Label
		}
		out = append(out, fmt.Sprintf("%s=%s:%d", c.Key, c.Value, c.Devices))
	}
	return strings.Join(out, " ")
}

func TestAnyWordFindsChoices(t *testing.T) {
	w := newTown(t)
	must(w.importFile(everything, file("device,model\nlamp-1,Luma\npump,Grundfos\n", false)))
	for query, want := range map[string]string{
		"q=MAIN+street": "place=north/Main Street:2",
		"q=north+mill":  "place=North/Mill:1",
		"q=north":       "place=North:3",
		"q=ecole":       "id=École pump:1",
		"q=luma":        "model=Luma:1",
		"q=light":       "tag.use=light:3",
		"q=lamp-1":      "id=lamp-1:1 id=lamp-10:1",
		"q=mill+lamp":   "id=lamp-10:1",
		"q=nowhere":     "",
		// Another key narrows the choice, and the same key offers alternatives.
		"q=light&select=place%3Dnorth/mill": "tag.use=light:1",
		"q=works&select=place%3Dnorth/mill": "place=south/works:1",
		"q=secret&select=tag.use%3Dlight":   "tag.use=secret:1",
		"q=works&within=place%3Dnorth":      "",
		"tree=/&select=model%3Dgrundfos":    "place=south:1 model=Grundfos:1 model=Luma:1 tag.use=secret:1",
		"tree=North&within=tag.use%3Dlight": "place=North:3 place=north/Main Street:2 place=North/Mill:1 " +
			"model=Luma:1 tag.use=light:3",
	} {
		if got := w.choices(everything, query); got != want {
			t.Errorf("%s gives %q, want %q", query, got, want)
		}
	}
	for _, query := range []string{"q=pump", "q=south", "q=secret", "q=grundfos", "q=works&select=place%3Dnorth"} {
		if got := w.choices(contractor, query); got != "" {
			t.Errorf("%s gives the contractor %q", query, got)
		}
	}
}

func TestChoicesNameOnlyPermittedDevices(t *testing.T) {
	w := newTown(t)
	query := get("select=" + url.QueryEscape("id="+idOf("pump")+","+idOf("lamp-1")))
	if got := must(w.listChoices(everything, query)); got.Devices != 2 || got.Names[idOf("pump")] != "École pump" {
		t.Errorf("the administrator gets %+v", got)
	}
	if got := must(w.listChoices(contractor, query)); got.Devices != 1 || len(got.Names) != 1 {
		t.Errorf("the contractor gets %+v", got)
	}
	if got := must(w.listChoices(everything, get("select=lieu%3Dx"))); !strings.Contains(got.Problem, "the key must") {
		t.Errorf("an invalid selector gives %+v", got)
	}
}

func TestSearchDoesNotMixShownAndHiddenNames(t *testing.T) {
	w := newTown(t)
	must(w.importFile(everything, file("device,name\n1057,Station 3\n2001,Station 57\n", false)))
	for query, want := range map[string]string{"q=Station+57": "2001", "q=1057": "1057"} {
		if got := w.names(everything, query); got != want {
			t.Errorf("the list for %s is %q, want %q", query, got, want)
		}
	}
	if got := w.choices(everything, "q=Station+57"); got != "id=Station 57:1" {
		t.Errorf("the choices are %q", got)
	}
}

func BenchmarkChoices(b *testing.B) {
	w := newTown(b)
	for i := range 100_000 {
		w.report(fmt.Sprint("street ", i%2000), fmt.Sprint("lamp-", i), 1, "", false)
	}
	viewer := as(grant.View, "")
	for _, query := range []string{"tree=/", "q=lamp", "q=street+57"} {
		b.Run(query, func(b *testing.B) {
			w.choices(viewer, query)
			for b.Loop() {
				w.choices(viewer, query)
			}
		})
	}
}

func TestFirmwareIsListedOfferedAndSelected(t *testing.T) {
	w := newTown(t)
	kafka := must(w.o.Connect())
	defer kafka.Close()
	other := inventory.New(inventory.Limits{Total: 10, PerGateway: 10})
	if err := other.Refresh(t.Context(), kafka); err != nil {
		t.Fatal(err)
	}
	decode.Fixed(decode.Default()).WithResolver(other).Decoder().Decode(&payload.Message{
		Key: []byte("valve"), Value: []byte(`{"open":1,"firmware":"1.4.2","arch":"esp32"}`),
	}, &decode.Result{Discover: true})
	if err := errors.Join(other.Sync(t.Context(), kafka), w.o.Registry.Refresh(t.Context(), kafka)); err != nil {
		t.Fatal(err)
	}
	w.cache.forget()
	got := w.choices(everything, "q=1.4") + " " + w.choices(everything, "q=esp")
	if got != "version=1.4.2:1 platform=esp32:1" {
		t.Errorf("the choices are %q", got)
	}
	found := must(w.listDevices(everything, get("select=version%3D1.4.*"))).Devices
	if len(found) != 1 || found[0].Version != "1.4.2" || found[0].Platform != "esp32" {
		t.Errorf("the list is %+v", found)
	}
}
