package grant

import (
	"errors"
	"testing"

	"sluice/core/inventory"
)

func TestRequire(t *testing.T) {
	caller := &Caller{Grants: []Grant{{View | Edit, "place=north"}, {View, "place=east"}, {Command, "no such=key"}}}
	ctx := With(t.Context(), caller)
	_, invalid := Require(ctx, Command)
	_, outside := Require(t.Context(), View)
	for i, err := range []error{invalid, outside, RequireAll(ctx, View), RequireAll(ctx, Administer)} {
		if !errors.Is(err, ErrDenied) || Checked(ctx) {
			t.Errorf("check %d: %v, checked: %v", i, err, Checked(ctx))
		}
	}
	view, _ := Require(ctx, View)
	edit, err := Require(ctx, Edit)
	east := &inventory.Device{Place: "east/school"}
	if err != nil || !Checked(ctx) || !view.Has(east) || edit.Has(east) || !ScopeOf(view.Texts()).Has(east) {
		t.Errorf("view %q, edit %q: %v", view.Texts(), edit.Texts(), err)
	}
	if !ScopeOf(ScopeOf(nil).Texts()).All() || ScopeOf(Scope{}.Texts()).Has(east) {
		t.Error("a stored scope changes its meaning")
	}
}

func TestCovers(t *testing.T) {
	scope := ScopeOf([]string{`place=north,"old town"`, "tag.use=light model!=x"})
	for text, want := range map[string]bool{
		"place=north": true, `Place="Old Town/hall" model=y`: true, "model!=x place=south tag.use=light": true,
		"place=north/a,north/b": true, "": false, "place=northern": false, "place=north,south": false,
		"place!=north": false, "place=north*": false, "tag.use=light": false, "north": false, "place": false,
		`name="a place=north b"`: false, "tag.use=light/x model!=x": false,
	} {
		if got := scope.Covers([]string{text}); got != want {
			t.Errorf("%s: got %v", text, got)
		}
	}
	if scope.Covers(nil) || scope.Covers([]string{"place=north", "place=south"}) || !ScopeOf(nil).Covers(nil) {
		t.Error("wrong result for everything, or for a union")
	}
}
