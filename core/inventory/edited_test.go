package inventory

import (
	"fmt"
	"slices"
	"testing"
)

func TestEditedSince(t *testing.T) {
	simulate(t, "", func(s *site) {
		for _, topic := range []string{"city/north/t/a", "city/north/t/b", "city/south/t/b", "city/south/t/c"} {
			s.publish(plug, topic, "1")
		}
		s.list()
		a, c := Address{Name: "a", Zone: "north"}.ID(), Address{Name: "c", Zone: "south"}.ID()
		expect := func(since int64, want ...string) {
			t.Helper()
			if ids, ok := s.EditedSince(since); ok != (want != nil) || ok && !slices.Equal(ids, want) {
				t.Errorf("got %v, %v; want %v", ids, ok, want)
			}
		}
		after := func(edits ...Edit) int64 {
			before := s.Changes()
			s.edit(edits...)
			return before
		}
		expect(0) // the loading
		first := after(Edit{Device: a, Set: map[string]string{"place": "east"}})
		expect(after(Edit{Device: c, Action: ActionRetire}), c)
		expect(first, min(a, c), max(a, c))

		southB := Address{Name: "b", Zone: "south"}.ID()
		expect(after(Edit{Device: southB, Set: map[string]string{"place": "north"}})) // two devices need one name
		expect(after(Edit{Device: c, Action: ActionMerge, Into: a}))
		expect(after(Edit{Device: a, Set: map[string]string{"model": "X"}})) // it applies to c too
		expect(after(Edit{Device: c, Action: ActionSplit}))
		expect(after(Edit{Device: c, Set: map[string]string{"model": "Y"}}), c)

		many := make([]Edit, editsMax+1)
		for i := range many {
			many[i] = Edit{Device: fmt.Sprint("new", i), Action: ActionAdd}
		}
		expect(after(many...))
	})
}
