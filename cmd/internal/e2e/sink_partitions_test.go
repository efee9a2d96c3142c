//go:build e2e

package e2e

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"sluice/core/objstore"
	"sluice/core/objstore/objstoretest"
	"sluice/core/vfs"
)

// startStatusProxy forwards requests to a server. While one of the faults is injected, it responds with an error.
func startStatusProxy(t *testing.T, server string) (address string, faults map[string]func() func()) {
	target, err := url.Parse(server)
	noError(t, err)
	var status atomic.Int32
	forward := httputil.NewSingleHostReverseProxy(target) // it keeps the Host header, which S3 requests sign
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if code := status.Load(); code != 0 {
			w.WriteHeader(int(code))
		} else {
			forward.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(proxy.Close)
	respond := func(code int32) func() func() {
		return func() func() {
			status.Store(code)
			return func() { status.Store(0) }
		}
	}
	return proxy.Listener.Addr().String(), map[string]func() func(){"denied": respond(403), "overloaded": respond(503)}
}

func environment(variables map[string]string) (env []string) {
	for name, value := range variables {
		env = append(env, name+"="+value)
	}
	return env
}

func bucketSink(t *testing.T) sinkUnderTest {
	bucket, env := objstoretest.SeaweedFS(t)
	s := partitionedSink(t, bucket+"/lake", env)
	s.address, s.faults = startStatusProxy(t, env["AWS_ENDPOINT_URL"])
	s.env = append(environment(env), "AWS_ENDPOINT_URL=http://ADDRESS")
	return s
}

func partitionedDirectorySink(t *testing.T) sinkUnderTest {
	dir := filepath.Join(t.TempDir(), "lake")
	s := partitionedSink(t, dir, nil)
	s.faults = map[string]func() func(){
		"denied": readOnly(t, dir+"/_sluice/contract"), // the files are staged, but cannot be committed
		"down":   readOnly(t, dir+"/_sluice/contract/staged"),
	}
	return s
}

func partitionedSink(t *testing.T, location string, env map[string]string) sinkUnderTest {
	const stateFile = "_sluice/contract/state.json"
	store, err := objstore.Open(vfs.OS, location, func(name string) string { return env[name] })
	noError(t, err)
	return sinkUnderTest{
		section: fmt.Sprintf("files: {location: %q, flushInterval: 100ms}", location),
		read: func() (entries []string, err error) {
			files, err := globParquet(t, store)
			seen := map[string]bool{}
			for _, data := range files {
				more, invalid := parquetEntries(data)
				entries, err = append(entries, more...), errors.Join(err, invalid)
			}
			for _, entry := range entries { // not even for a moment
				if seen[entry] {
					t.Errorf("a reader finds %s twice", entry)
				}
				seen[entry] = true
			}
			return entries, err
		},
		snapshot: func() func() {
			kept, err := globParquet(t, store)
			state, _, failed := store.Load(t.Context(), stateFile)
			noError(t, err, failed)
			return func() {
				files, err := globParquet(t, store)
				for name := range files {
					if kept[name] == nil {
						noError(t, store.Remove(t.Context(), name))
					}
				}
				_, failed := store.Upload(t.Context(), stateFile, bytes.NewReader(state))
				noError(t, err, failed)
			}
		},
	}
}

// globParquet returns the contents of the files that **/*.parquet matches. None of them may disappear.
func globParquet(t *testing.T, store *objstore.Store) (map[string][]byte, error) {
	files := map[string][]byte{}
	for o, err := range store.Files(t.Context(), "") {
		if err == nil && path.Ext(o.Name) == ".parquet" {
			files[o.Name], _, err = store.Load(t.Context(), o.Name)
			if errors.Is(err, fs.ErrNotExist) || !strings.Contains(o.Name, "/date=") {
				t.Errorf("%s is not a final file in a partition: %v", o.Name, err)
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}
