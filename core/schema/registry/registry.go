// Package registry implements the operations of the schema registry, for Confluent's REST API and for the console.
//
// It authorizes a request, reads the node's replica of the state, and parses schemas and checks their compatibility on
// the node that received them. Only the outcome goes to the coordinator (package schema). A read reflects every change
// that was acknowledged before it, through any node; a known id is also served while the coordinator is unavailable.
// Errors are of type *schema.Error.
package registry

import (
	"context"
	"slices"
	"strings"
	"time"

	"sluice/core/acl"
	"sluice/core/schema"
)

const (
	// coordinatorTimeout outlasts several elections, and is below the default timeouts of the clients.
	coordinatorTimeout = 8 * time.Second
	// knownIDTimeout is how long a request for a known id waits to learn of a permanent delete.
	knownIDTimeout = 500 * time.Millisecond
	// parsesMax limits the schemas that are parsed or compared at a time, and so their CPU and memory.
	parsesMax = 4
)

// Cluster is the node on which the registry runs.
type Cluster interface {
	// Sync returns nil once Read sees every change that was committed before the call.
	Sync(ctx context.Context) error
	// Read calls fn with the node's replica. fn must not block or keep the state.
	Read(fn func(*schema.State) error) error
	// Submit sends a command to the coordinator.
	Submit(ctx context.Context, c schema.Command) (schema.Result, error)
	Allows(a acl.Access) bool
	Audit(a acl.Access, action, detail string, allowed bool)
}

// Registry is safe for concurrent use.
type Registry struct {
	cluster Cluster
	parsing chan struct{} // has one element for each running parse or comparison
}

// New returns a registry.
func New(cluster Cluster) *Registry { return &Registry{cluster, make(chan struct{}, parsesMax)} }

// read calls fn with the current state.
func (r *Registry) read(ctx context.Context, fn func(*schema.State) error) error {
	ctx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
	defer cancel()
	if err := r.cluster.Sync(ctx); err != nil {
		return err
	}
	return r.cluster.Read(fn)
}

func (r *Registry) submit(ctx context.Context, c schema.Command) (schema.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, coordinatorTimeout)
	defer cancel()
	return r.cluster.Submit(ctx, c)
}

// Subjects returns the versions of each subject that has the prefix and that the caller may describe, sorted by name.
// With deleted, soft-deleted versions are included.
func (r *Registry) Subjects(ctx context.Context, who Caller, prefix string, deleted bool) ([][]schema.Version, error) {
	var list [][]schema.Version
	err := r.read(ctx, func(s *schema.State) error {
		for _, subject := range s.Subjects(deleted) {
			if strings.HasPrefix(subject, prefix) && r.mayDescribe(who, subject) {
				list = append(list, s.Versions(subject, deleted))
			}
		}
		return nil
	})
	return list, err
}

// Versions returns the versions of a subject in ascending order.
func (r *Registry) Versions(ctx context.Context, who Caller, subject string, deleted bool) ([]schema.Version, error) {
	if err := r.authorize(who.onSubject(describe, subject), actionRead, subject); err != nil {
		return nil, err
	}
	var list []schema.Version
	err := r.read(ctx, func(s *schema.State) error {
		if list = s.Versions(subject, deleted); len(list) == 0 {
			return schema.NoSubject(subject)
		}
		return nil
	})
	return list, err
}

// Version returns one version of a subject. The number may be schema.Latest.
func (r *Registry) Version(ctx context.Context, who Caller, subject string, number int32,
	deleted bool) (v schema.Version, err error) {
	err = r.read(ctx, func(s *schema.State) (err error) {
		if err = r.authorizeVersion(s, who, schema.Key{Subject: subject, Version: number}); err == nil {
			v, err = s.Version(subject, number, deleted)
		}
		return err
	})
	return v, err
}

// ReferencedBy returns the ids of the schemas that reference a version and that the caller may read.
func (r *Registry) ReferencedBy(ctx context.Context, who Caller, subject string, number int32) ([]int32, error) {
	v, err := r.Version(ctx, who, subject, number, true)
	if err != nil {
		return nil, err
	}
	var ids []int32
	err = r.cluster.Read(func(s *schema.State) error {
		ids = slices.DeleteFunc(s.ReferencedBy(v.Key(), false), func(id int32) bool {
			return !r.mayRead(s, who, s.VersionsOf(id, true))
		})
		return nil
	})
	return ids, err
}

// Schema returns the schema with an id.
func (r *Registry) Schema(ctx context.Context, who Caller, id int32) (schema.Schema, error) {
	return r.schema(ctx, who, func(*schema.State) int32 { return id },
		schema.Errorf(schema.SchemaNotFound, "Schema %d not found", id))
}

// SchemaByGUID returns the schema with a GUID.
func (r *Registry) SchemaByGUID(ctx context.Context, who Caller, guid string) (schema.Schema, error) {
	parsed, _ := schema.ParseGUID(guid) // no schema has the zero GUID
	return r.schema(ctx, who, func(s *schema.State) int32 { return s.IDOf(parsed) },
		schema.Errorf(schema.SchemaNotFound, "Schema %.40s not found", guid))
}

func (r *Registry) schema(ctx context.Context, who Caller, id func(*schema.State) int32,
	notFound error) (found schema.Schema, err error) {
	var known bool
	_ = r.cluster.Read(func(s *schema.State) error {
		_, known = s.Schema(id(s))
		return nil
	})
	timeout := coordinatorTimeout
	if known {
		timeout = knownIDTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := r.cluster.Sync(ctx); err != nil && !known {
		return found, err
	}
	err = r.cluster.Read(func(s *schema.State) error {
		stored, ok := s.Schema(id(s))
		if !ok {
			return notFound
		}
		if versions := s.VersionsOf(stored.ID, true); !r.mayRead(s, who, versions) {
			return r.denySchema(who, versions[0])
		}
		found = stored
		return nil
	})
	return found, err
}

// VersionsOf returns the versions that have the schema with an id, in the subjects that the caller may describe.
func (r *Registry) VersionsOf(ctx context.Context, who Caller, id int32, deleted bool) ([]schema.Version, error) {
	if _, err := r.Schema(ctx, who, id); err != nil {
		return nil, err
	}
	var list []schema.Version
	err := r.read(ctx, func(s *schema.State) error {
		list = slices.DeleteFunc(s.VersionsOf(id, deleted), func(v schema.Version) bool {
			return !r.mayDescribe(who, v.Subject)
		})
		return nil
	})
	return list, err
}

// Settings returns the settings that are set on a subject, and those that apply to it. "" selects the global ones.
func (r *Registry) Settings(ctx context.Context, who Caller, subject string) (own, all schema.Settings, err error) {
	if subject != "" {
		if err := r.authorize(who.onSubject(describe, subject), actionRead, subject); err != nil {
			return own, all, err
		}
	}
	err = r.read(ctx, func(s *schema.State) error {
		own, all = s.Settings(subject), s.Effective(subject)
		return nil
	})
	return own, all, err
}
