package inventory

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestMovesHaveDates(t *testing.T) {
	simulate(t, "", func(s *site) {
		day := func(n int) time.Time { return time.Date(2025, 3, n, 0, 0, 0, 0, time.UTC) }
		move := func(place string, at time.Time) Edit {
			return Edit{Device: "m", Set: map[string]string{"place": place}, Moved: at}
		}
		expect := func(e Edit, want string) Outcome {
			t.Helper()
			outcome := s.edit(e)[0]
			d, _ := s.Find("m")
			var got []string
			for _, stay := range d.Stays {
				got = append(got, fmt.Sprint(stay.Place, " ", stay.Until.Day()))
			}
			s.want(strings.Join(append(got, d.Location()), " "), want)
			return outcome
		}
		s.publish(hub, "city/north/water/m", "1")
		first := expect(move("south/a", day(10).Add(time.Second)), "north 10 south/a")
		s.want(strings.Join(first.Changes, "; "),
			"place: (none) -> south/a; place until 2025-03-10T00:00:00Z: (none) -> north")
		s.want(expect(move("south/a", day(10)), "north 10 south/a").Result, "unchanged")
		expect(move("south/b", day(20)), "north 10 south/a 20 south/b")
		expect(move("west", day(15)), "north 10 south/a 15 west 20 south/b")
		expect(move("east", day(15)), "north 10 south/a 15 east 20 south/b")
		expect(move("south/a", day(15)), "north 10 south/a 20 south/b")
		expect(move("south/c", time.Time{}), "north 10 south/a 20 south/c")
		expect(move("south/c", day(18)), "north 10 south/a 18 south/c")
		expect(move("south/a", day(18)), "north 10 south/a")
		s.want(s.publish(hub, "city/north/water/m", "1"), "south:m")

		d, _ := s.Find("m")
		s.want(d.At(day(10).Add(-time.Millisecond)).Location()+" "+d.At(day(10)).Location(), "north south/a")
		for _, e := range []Edit{
			move("a", time.Now().Add(time.Hour)), move("", day(1)), {Device: "m", Moved: day(1)},
		} {
			if _, err := s.plan("ana", []Edit{e}); !errors.Is(err, ErrInvalid) {
				t.Errorf("%+v gives %v", e, err)
			}
		}
	})
}
