package gateway

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice/core/vfs"
	"sluice/edge"
)

const dataDir = "/data"

// oldDirectory is what a gateway of version 1 leaves.
func oldDirectory(t *testing.T) vfs.FS {
	t.Helper()
	fs := vfs.NewMem()
	if err := fs.MkdirAll(dataDir + "/buffer"); err != nil {
		t.Fatal(err)
	}
	return fs
}

// running runs the count of a directory's format for a while. The process then ends with err, or is killed when err is errKilled.
func running(t *testing.T, fs vfs.FS, d time.Duration, alarm string, err error) *format {
	t.Helper()
	f, openErr := openFormat(fs, dataDir, slog.New(slog.DiscardHandler))
	if openErr != nil {
		t.Fatal(openErr)
	}
	f.alarm = func() string { return alarm }
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- f.Run(ctx) }()
	time.Sleep(d)
	synctest.Wait()
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if !errors.Is(err, errKilled) {
		f.end(err)
	}
	return f
}

var errKilled = errors.New("killed")

func TestFormatOfANewDirectoryIsFinal(t *testing.T) {
	fs := vfs.NewMem()
	for range 2 {
		if f, err := openFormat(fs, dataDir, slog.New(slog.DiscardHandler)); err != nil || !f.Final() {
			t.Fatalf("final %v, error %v", f.Final(), err)
		}
		if err := fs.MkdirAll(dataDir + "/buffer"); err != nil { // the gateway has stored something since
			t.Fatal(err)
		}
	}
}

func TestFormatBecomesFinalAfterADayWithoutTrouble(t *testing.T) {
	type run struct {
		hours int
		alarm string
		end   error
	}
	for name, c := range map[string]struct {
		runs  []run
		final bool
	}{
		"one day":                      {[]run{{25, "", nil}}, true},
		"less":                         {[]run{{23, "", nil}}, false},
		"stops do not matter":          {[]run{{12, "", nil}, {13, "", nil}}, true},
		"an end by an error does":      {[]run{{12, "", errors.New("disk failed")}, {13, "", nil}}, false},
		"a crash does":                 {[]run{{12, "", errKilled}, {13, "", nil}}, false},
		"an alarm does":                {[]run{{12, "", nil}, {13, "a copy", nil}}, false},
		"but not for ever":             {[]run{{12, "", nil}, {25, "a copy", nil}}, true},
		"nor does trouble of long ago": {[]run{{12, "", errKilled}, {25, "", nil}}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fs := oldDirectory(t)
				var f *format
				for _, r := range c.runs {
					f = running(t, fs, time.Duration(r.hours)*time.Hour, r.alarm, r.end)
				}
				if f.Final() != c.final {
					t.Errorf("final is %v: %v", f.Final(), f.Status())
				}
				again, err := openFormat(fs, dataDir, slog.New(slog.DiscardHandler))
				if err != nil || again.Final() != c.final {
					t.Errorf("after the next start final is %v, error %v", again.Final(), err)
				}
			})
		})
	}
}

func TestFormatOutlivesAPowerCut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := oldDirectory(t).(*vfs.Mem)
		running(t, fs, 12*time.Hour+time.Minute, "", errKilled)
		if f := running(t, fs.CrashClone(func() bool { return false }), 13*time.Hour, "", nil); !f.Final() {
			t.Errorf("a power cut counts as trouble: %v", f.Status())
		}
	})
}

func TestFormatOfANewerReleaseIsRefused(t *testing.T) {
	for text, want := range map[string]string{
		`{"version":99}`: "newer release", `{"version":`: "corrupt", `{}`: "corrupt", `{"version":0}`: "corrupt",
		"": "corrupt",
	} {
		fs := vfs.NewMem()
		if err := errors.Join(fs.MkdirAll(dataDir), vfs.WriteFile(fs, dataDir+"/format", []byte(text))); err != nil {
			t.Fatal(err)
		}
		if _, err := openFormat(fs, dataDir, slog.New(slog.DiscardHandler)); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: the error is %v, want %q", text, err, want)
		}
	}
}

func TestFinalize(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := oldDirectory(t)
		if err := Finalize(t.Context(), fs, "/elsewhere"); err == nil ||
			!strings.Contains(err.Error(), "no gateway has run") {
			t.Errorf("the error is %v", err)
		}
		lock, err := fs.Lock(dataDir + "/" + edge.LockFile)
		if err != nil {
			t.Fatal(err)
		}
		if err := Finalize(t.Context(), fs, dataDir); err == nil || !strings.Contains(err.Error(), "did not respond") {
			t.Errorf("nobody listens, and the error is %v", err)
		}
		asked := make(chan error)
		go func() {
			time.Sleep(time.Minute)
			asked <- Finalize(t.Context(), fs, dataDir)
		}()
		if f := running(t, fs, 2*time.Minute, "", nil); !f.Final() {
			t.Error("the gateway was asked and did not finalise")
		}
		if err := <-asked; err != nil {
			t.Error(err)
		}
		if names, err := fs.List(dataDir); err != nil || slices.Contains(names, finalizeFile) {
			t.Errorf("left: %v, %v", names, err)
		}
		lock.Close()
	})
}

func TestFinalizeOfAStoppedGateway(t *testing.T) {
	fs := oldDirectory(t)
	lock, err := fs.Lock(dataDir + "/" + edge.LockFile)
	if err != nil {
		t.Fatal(err)
	}
	lock.Close()
	if err := Finalize(t.Context(), fs, dataDir); err != nil {
		t.Fatal(err)
	}
	if f, err := openFormat(fs, dataDir, slog.New(slog.DiscardHandler)); err != nil || !f.Final() {
		t.Errorf("it is not final, error %v", err)
	}
}

// A newer release ran for most of a day and was rolled back. Its next attempt gets a whole day.
func TestRollbackRestartsTheTrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := oldDirectory(t)
		f := &format{fs: fs, dir: dataDir}
		newer := &trial{Version: formatVersion + 1, CalmSeconds: 86_000}
		if err := f.write(formatState{Version: formatVersion, Trial: newer}); err != nil {
			t.Fatal(err)
		}
		running(t, fs, time.Second, "", errKilled)
		if f, err := openFormat(fs, dataDir, nil); err != nil || f.mu.state != (formatState{Version: formatVersion}) {
			t.Errorf("got %+v, error %v", f, err)
		}
	})
}
