package sim

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/sr"

	"sluice/cmd/internal/coreconf"
	"sluice/core/wait"
)

func init() { register("schemas", 0.3, newSchemas) }

const (
	schemaClients  = 3
	schemaSubjects = 2 // few, so that registrations compete for one subject
	registryPort   = ":8081"
)

// schemas registers schemas concurrently through different nodes. An id must never name two schemas, a schema must
// never get two ids, and every node must return an acknowledged version at once.
type schemas struct {
	w        *world
	clients  []*http.Client
	texts    map[int]string // by id
	ids      map[string]int // by text
	versions []schemaVersion
	next     int // numbers the schemas
}

// schemaVersion is an acknowledged registration that is never deleted.
type schemaVersion struct {
	subject string
	id      int
}

func newSchemas(w *world) workload {
	return &schemas{w: w, texts: map[int]string{}, ids: map[string]int{}}
}

func (s *schemas) configureNode(c *coreconf.Core, ip string) {
	c.SchemaRegistry.Listen = ip + registryPort
}

func (s *schemas) setup(context.Context) error {
	for i := range schemaClients {
		s.clients = append(s.clients, s.w.httpClient(fmt.Sprint("schemas-", i)))
	}
	return nil
}

func registryAt(web *http.Client, ip string) *sr.Client {
	client, err := sr.NewClient(sr.URLs("http://"+ip+registryPort), sr.HTTPClient(web))
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return client
}

func (s *schemas) anyNode(web *http.Client) *sr.Client {
	ips := s.w.nodeIPs()
	return registryAt(web, ips[s.w.rand.IntN(len(ips))])
}

func (s *schemas) run(ctx context.Context) {
	var running sync.WaitGroup
	for i, web := range s.clients {
		running.Go(func() {
			// Clients wake on whole seconds, so that their requests overlap.
			for wait.Sleep(ctx, time.Until(time.Now().Truncate(time.Second).Add(2*time.Second))) {
				attempt, cancel := context.WithTimeout(ctx, 20*time.Second)
				if s.w.rand.IntN(5) == 0 {
					s.registerAndDelete(attempt, web, fmt.Sprint("temporary-", i))
				} else {
					s.registerAndRead(attempt, web)
				}
				cancel()
			}
		})
	}
	running.Wait()
}

// register registers a new schema, or one that another client may be registering now. All are compatible.
func (s *schemas) register(ctx context.Context, web *http.Client, subject string) (id int, ok bool) {
	s.next++
	text := fmt.Sprintf(`{"type":"record","name":"R","fields":[{"name":"f%d","type":"int","default":0}]}`,
		s.next+s.w.rand.IntN(3))
	id, err := s.anyNode(web).RegisterSchema(ctx, subject, sr.Schema{Schema: text}, -1, -1)
	if err != nil {
		s.checkError("register", err)
		return 0, false
	}
	s.w.logf("schemas: %s has id %d", subject, id)
	if other, ok := s.texts[id]; ok && other != text {
		s.w.failf("duplicate", "the id %d was given to %s and to %s", id, other, text)
	}
	if other, ok := s.ids[text]; ok && other != id {
		s.w.failf("duplicate", "%s got the ids %d and %d", text, other, id)
	}
	s.texts[id], s.ids[text] = text, id
	s.w.count("schemas registered")
	s.w.progress("schemas")
	return id, true
}

// checkError accepts only network errors and an unavailable registry.
func (s *schemas) checkError(what string, err error) {
	s.w.count("schema requests failed")
	if e, ok := errors.AsType[*sr.ResponseError](err); ok && e.StatusCode != http.StatusServiceUnavailable {
		s.w.failf("lost", "%s: %s %s: %v", what, e.Method, e.URL, e)
	}
}

func (s *schemas) registerAndRead(ctx context.Context, web *http.Client) {
	subject := fmt.Sprint("subject-", s.w.rand.IntN(schemaSubjects))
	if id, ok := s.register(ctx, web, subject); ok {
		s.versions = append(s.versions, schemaVersion{subject, id})
		if err := s.read(ctx, s.anyNode(web), schemaVersion{subject, id}); err != nil {
			s.checkError("read an acknowledged schema", err)
		}
	}
}

// registerAndDelete frees ids, which must not be given to other schemas. A delete may fail because an earlier one with
// an unknown outcome has taken effect.
func (s *schemas) registerAndDelete(ctx context.Context, web *http.Client, subject string) {
	s.register(ctx, web, subject)
	_, _ = s.anyNode(web).DeleteSubject(ctx, subject, sr.SoftDelete)
	if _, err := s.anyNode(web).DeleteSubject(ctx, subject, sr.HardDelete); err == nil {
		s.w.count("subjects deleted permanently")
	}
}

func (s *schemas) read(ctx context.Context, node *sr.Client, v schemaVersion) error {
	got, err := node.SchemaByID(ctx, v.id)
	if err != nil {
		return err
	}
	found, err := node.LookupSchema(ctx, v.subject, got)
	if err == nil && (got.Schema != s.texts[v.id] || found.ID != v.id) {
		s.w.failf("corrupt", "id %d of %s was %s, but is %s with id %d", v.id, v.subject, s.texts[v.id], got.Schema,
			found.ID)
	}
	return err
}

func (s *schemas) verify(ctx context.Context) error {
	for _, ip := range s.w.nodeIPs() {
		all, err := registryAt(s.clients[0], ip).AllSchemas(ctx)
		for err != nil && wait.Sleep(ctx, time.Second) {
			all, err = registryAt(s.clients[0], ip).AllSchemas(ctx)
		}
		if err != nil {
			return fmt.Errorf("list the schemas on node %s: %w", ip, err)
		}
		stored := map[schemaVersion]int{}
		for _, v := range all {
			if text, ok := s.texts[v.ID]; ok && text != v.Schema.Schema {
				return fmt.Errorf("node %s returns schema %s for id %d, but that id was assigned to schema %s",
					ip, v.Schema.Schema, v.ID, text)
			}
			stored[schemaVersion{v.Subject, v.ID}]++
		}
		for _, v := range s.versions {
			if stored[v] != 1 {
				return fmt.Errorf("node %s has %d versions of subject %s that use schema id %d, want 1",
					ip, stored[v], v.subject, v.id)
			}
		}
	}
	return nil
}
