package inventory

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"path"
	"strings"
	"testing"
)

func repeated(format, separator string, n int) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf(format, i)
	}
	return strings.Join(parts, separator)
}

func TestSelectorLimitsAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		repeated("water/wm-%04d", ",", 1000):   "",
		repeated("name!=wm-%d", " ", 1000):     "",
		repeated("wm-%d*", ",", starsMax):      "",
		repeated("wm-%d*", ",", starsMax+1):    "257 wildcards *, and the limit is 256",
		repeated("tag.t%d=a", " ", termsMax+1): "65 terms, and the limit is 64",
		repeated("wm-%03d?", ",", 100):         "700 bytes, and the limit is 512",
	} {
		_, err := ParseSelector(text)
		named := errors.Is(err, ErrInvalid) && strings.Contains(err.Error(), want)
		if want == "" && err != nil || want != "" && !named {
			t.Errorf("%.30s… gives %v, want %q", text, err, want)
		}
	}
}

func TestPatternsMatchLikePathMatch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	text := func(parts ...string) (s string) {
		for range 1 + r.IntN(5) {
			s += parts[r.IntN(len(parts))]
		}
		return s
	}
	for range 20_000 {
		pattern, name := text("a", "b", "/", "é", "*", "*", `\*`, "?", "[ab]"), text("a", "b", "/", "é", "*")
		s, err := ParseSelector("name!=x name!=" + pattern)
		fits, _ := path.Match(oneLevel(pattern), oneLevel(name))
		if err != nil || s.Matches(&Device{Name: name}) == (fits || pattern == name) {
			t.Fatalf("%s and %s: want %t: %v", pattern, name, fits, err)
		}
	}
}

// BenchmarkSelector matches 10,000 devices.
func BenchmarkSelector(b *testing.B) {
	devices := make([]Device, 10_000)
	for i := range devices {
		name := fmt.Sprintf("water/wm-%05d", i)
		devices[i] = Device{Name: name, Address: Address{Name: name}, DisplayName: fmt.Sprint("Meter ", i)}
	}
	for name, text := range map[string]string{
		"names": repeated("water/wm-%05d", ",", 250), "stars": repeated("*-%03d*", ",", starsMax/2),
		"globs": repeated("*%02d?x", ",", globBytesMax/5),
	} {
		b.Run(name, func(b *testing.B) {
			s, err := ParseSelector(text)
			if err != nil {
				b.Fatal(err)
			}
			for b.Loop() {
				for i := range devices {
					s.Matches(&devices[i])
				}
			}
		})
	}
}
