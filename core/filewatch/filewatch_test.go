package filewatch

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"testing"
	"time"
)

func write(name, text string, second int64) error {
	return errors.Join(os.WriteFile(name, []byte(text), 0o600), os.Chtimes(name, time.Time{}, time.Unix(second, 0)))
}

// The files are laid out as in a Kubernetes volume. Each case changes one property only.
func TestEachChangeIsReportedOnce(t *testing.T) {
	for name, change := range map[string]func() error{
		"size":      func() error { return write("old/f", "longer", 1) },
		"time":      func() error { return write("old/f", "b", 0) },
		"mode":      func() error { return os.Chmod("old/f", 0o400) },
		"rename":    func() error { return os.Rename("new/f", "old/f") },
		"link swap": func() error { return os.Rename("..tmp", "..data") },
		"removal":   func() error { return os.Remove("old/f") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Chdir(t.TempDir())
			err := errors.Join(os.Mkdir("old", 0o700), os.Mkdir("new", 0o700), write("old/f", "a", 1),
				write("new/f", "b", 1), os.Symlink("old", "..data"), os.Symlink("new", "..tmp"),
				os.Symlink("..data/f", "f"))
			var eager, patient Watch
			eager.Mark("f")
			patient.Mark("", "f")
			if err := errors.Join(err, change()); err != nil {
				t.Fatal(err)
			}
			for _, want := range []bool{true, false} {
				got, err := eager.Changed("f")
				if got != want || errors.Is(err, fs.ErrNotExist) != (name == "removal") {
					t.Errorf("Changed: %v, %v, want %v", got, err, want)
				}
			}
			got := []bool{patient.Settled("", "f"), patient.Settled("", "f"), patient.Settled("", "f")}
			patient.Forget()
			if got = append(got, patient.Settled("", "f")); !slices.Equal(got, []bool{false, true, false, true}) {
				t.Errorf("Settled: %v, want true at the second call and after Forget", got)
			}
		})
	}
}
