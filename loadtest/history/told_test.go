package history

import "testing"

func TestToldRecordsAreNotLost(t *testing.T) {
	for name, c := range map[string]struct {
		told       []Told
		lost, left int64
	}{
		"nothing is told": {nil, 5, 5},
		"some":            {[]Told{{"a", 0, 9, 2}}, 3, 3},
		"again":           {[]Told{{"a", 0, 9, 2}, {"a", 0, 9, 2}}, 3, 3},
		"all":             {[]Told{{"a", 0, 9, 2}, {"b", 0, 9, 3}}, 0, 0},
		"of nobody":       {[]Told{{"a", 0, 9, 1}, {"", 0, 9, 3}}, 1, 1},
		"of another":      {[]Told{{"a", 0, 9, 5}}, 3, 3},
	} {
		h := New(nil)
		topic := h.Topic("mqtt", TopicOptions{Partitions: 1, Shared: true})
		for writer, n := range map[string]int{"a": 2, "b": 3} {
			w := h.Writer(writer, topic)
			for range n {
				w.Stored(w.Send(Anywhere, 1))
			}
		}
		for _, one := range c.told {
			h.Told(one)
		}
		if v := h.Check(); v.Counts[Lost] != c.lost || v.Told != 5-c.lost {
			t.Errorf("%s: %d are lost, %d told, want %d lost", name, v.Counts[Lost], v.Told, c.lost)
		}
		if n := h.Unread(); n != c.left {
			t.Errorf("%s: %d are waited for, want %d", name, n, c.left)
		}
	}
}

func TestLoneMissingRecordIsNamedBeforeADroppedRun(t *testing.T) {
	var missing []Violation
	for _, n := range []int64{3, 4, 5, 9, 20, 21} {
		missing = append(missing, Violation{Number: n})
	}
	for i, want := range []int64{9, 20, 21, 3, 4, 5} {
		if got := shortestRunsFirst(missing)[i].Number; got != want {
			t.Errorf("number %d is at place %d, want %d", got, i, want)
		}
	}
}
