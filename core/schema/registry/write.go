package registry

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/schema"
	"sluice/core/serde"
	"sluice/core/serde/avro"
)

// Registration is a request to add a version to a subject.
type Registration struct {
	Subject string
	Draft
	// ID and GUID are given for an import. Version may be given in any mode. Zero values are assigned.
	ID, Version int32
	GUID        string
}

// Register adds a version, or returns the one that already has the schema.
func (r *Registry) Register(ctx context.Context, who Caller, q Registration) (schema.Version, error) {
	if err := schema.CheckSubject(q.Subject); err != nil {
		return schema.Version{}, err
	}
	access := who.onSubject(kmsg.ACLOperationWrite, q.Subject)
	if q.ID != 0 { // one high id would use up the ids of all subjects
		access = who.onCluster(kmsg.ACLOperationAlter)
	}
	if err := r.authorize(access, actionRegister, q.Subject); err != nil {
		return schema.Version{}, err
	}
	for { // each stale attempt means that another change succeeded; the steps fail once ctx is done
		command, existing, err := r.plan(ctx, who, q)
		if command == nil {
			return existing, err
		}
		result, err := r.submit(ctx, schema.Command{Register: command, Owner: r.ownerFor(who)})
		if err != nil {
			return schema.Version{}, err
		}
		if !result.Stale {
			v := schema.Version{Subject: q.Subject, Number: result.Version, Schema: command.Schema}
			v.ID, v.GUID = result.ID, result.GUID
			detail := fmt.Sprintf("%s, version %d, id %d", about(q.Subject), v.Number, v.ID)
			r.cluster.Audit(access, actionRegister, detail, true)
			return v, nil
		}
	}
}

// plan returns the command for a registration that is new and compatible, or else the version that satisfies it.
func (r *Registry) plan(ctx context.Context, who Caller, q Registration) (*schema.Register, schema.Version, error) {
	var existing schema.Version
	if err := r.read(ctx, func(*schema.State) error { return nil }); err != nil {
		return nil, existing, err
	}
	q.imported = q.ID != 0
	p, err := r.prepare(ctx, who, q.Subject, q.Draft)
	if err != nil {
		return nil, existing, err
	}
	command := &schema.Register{Subject: q.Subject, Schema: p.schema, Version: q.Version, Checked: p.basis}
	if command.Schema.ID = q.ID; q.ID != 0 && q.GUID != "" {
		guid, ok := schema.ParseGUID(q.GUID)
		if !ok || guid == [16]byte{} {
			return nil, existing, schema.Errorf(schema.InvalidSchema, "Invalid guid %.60q: use a UUID.", q.GUID)
		}
		command.Schema.GUID = schema.FormatGUID(guid)
	}
	var found bool
	err = r.cluster.Read(func(s *schema.State) error {
		existing, found = s.Existing(command)
		// A serializer sends a Protobuf descriptor, which prints differently from the file that a person registered.
		if !found && q.ID == 0 && q.Version == 0 && (p.normalized || p.schema.Type == serde.Protobuf) {
			existing, found = s.Find(q.Subject, p.schema.Digest, p.schema.NormalDigest, false)
		}
		if found {
			return nil
		}
		return s.CheckMode(command)
	})
	if found || err != nil {
		return nil, existing, err
	}
	if err := avro.CheckNamespaces(p.parsed); err != nil && q.ID == 0 { // an imported schema stays as it is
		return nil, existing, schema.Errorf(schema.InvalidSchema, "Invalid schema: %v", err)
	}
	messages, err := r.incompatibilities(ctx, p.parsed, p.basis.Compatibility, p.predecessors)
	if len(messages) > 0 {
		err = schema.Errorf(schema.Incompatible, "Schema being registered is incompatible with an earlier schema for "+
			"subject \"%s\", details: [%s]", q.Subject, strings.Join(messages, ", "))
	}
	if err != nil {
		return nil, existing, err
	}
	return command, existing, nil
}

// Delete deletes a version, or with the number 0 a subject. It returns the numbers of the deleted versions.
func (r *Registry) Delete(ctx context.Context, who Caller, subject string, number int32,
	permanent bool) ([]int32, error) {
	access := who.onSubject(kmsg.ACLOperationDelete, subject)
	if err := r.authorize(access, actionDelete, subject); err != nil {
		return nil, err
	}
	var command *schema.Delete
	err := r.read(ctx, func(s *schema.State) (err error) {
		command, err = s.PlanDelete(subject, number, permanent)
		return err
	})
	if err == nil {
		_, err = r.submit(ctx, schema.Command{Delete: command})
	}
	if err != nil {
		return nil, err
	}
	how := "soft"
	if permanent {
		how = "permanent"
	}
	r.cluster.Audit(access, actionDelete, fmt.Sprintf("%s, versions %v, %s", about(subject), command.Versions, how), true)
	return command.Versions, nil
}

// Configure changes the settings of a subject, or the global ones.
func (r *Registry) Configure(ctx context.Context, who Caller, c schema.Configure) error {
	access := who.onCluster(kmsg.ACLOperationAlterConfigs)
	if c.Subject != "" {
		if err := schema.CheckSubject(c.Subject); err != nil {
			return err
		}
		access = who.onSubject(kmsg.ACLOperationAlterConfigs, c.Subject)
	}
	if c.Set.Mode == schema.Import {
		access = who.onCluster(kmsg.ACLOperationAlter)
	}
	if err := r.authorize(access, actionConfigure, c.Subject); err != nil {
		return err
	}
	if _, err := r.submit(ctx, schema.Command{Configure: &c, Owner: r.ownerFor(who)}); err != nil {
		return err
	}
	r.cluster.Audit(access, actionConfigure, describeChange(c), true)
	return nil
}

func describeChange(c schema.Configure) string {
	parts := []string{about(c.Subject)}
	if c.Set.Compatibility != "" {
		parts = append(parts, "compatibility "+string(c.Set.Compatibility))
	}
	if c.Set.Normalize != nil {
		parts = append(parts, fmt.Sprint("normalize ", *c.Set.Normalize))
	}
	if c.Set.Mode != "" {
		parts = append(parts, "mode "+string(c.Set.Mode))
	}
	if c.ResetConfig {
		parts = append(parts, "configuration deleted")
	}
	if c.ResetMode {
		parts = append(parts, "mode deleted")
	}
	return strings.Join(parts, ", ")
}
