package registry

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/acl"
	"sluice/core/schema"
)

// Caller is the sender of a request.
type Caller struct {
	Principal string // in Kafka's form: "User:alice"
	Host      string
}

const describe = kmsg.ACLOperationDescribe

// The actions in the audit log.
const (
	actionRead      = "ReadSchema"
	actionRegister  = "RegisterSchema"
	actionDelete    = "DeleteSchema"
	actionConfigure = "ConfigureSchemas"
)

// onSubject returns an access to the topic whose ACLs govern a subject. Kafka's ACLs have no resource type for
// subjects, and with this rule a topic's producers and consumers need no further permissions.
func (who Caller) onSubject(operation kmsg.ACLOperation, subject string) acl.Access {
	topic, ok := strings.CutSuffix(subject, "-value")
	if !ok {
		topic = strings.TrimSuffix(subject, "-key")
	}
	return acl.Access{
		Principal: who.Principal, Host: who.Host, Operation: operation, Kind: kmsg.ACLResourceTypeTopic, Name: topic,
		Scope: acl.SchemaRegistry,
	}
}

func (who Caller) onCluster(operation kmsg.ACLOperation) acl.Access {
	return acl.Access{
		Principal: who.Principal, Host: who.Host, Operation: operation, Kind: kmsg.ACLResourceTypeCluster,
		Name: acl.ClusterName,
	}
}

// ownerFor returns the user whose share of the registry a caller's records count against. An administrator has no
// such limit, because it could add users to evade it.
func (r *Registry) ownerFor(who Caller) string {
	if r.cluster.Allows(who.onCluster(kmsg.ACLOperationAlter)) {
		return ""
	}
	return who.Principal
}

func (r *Registry) mayDescribe(who Caller, subject string) bool {
	return r.cluster.Allows(who.onSubject(describe, subject))
}

// authorize records a denial in the audit log.
func (r *Registry) authorize(a acl.Access, action, subject string) error {
	if r.cluster.Allows(a) {
		return nil
	}
	r.cluster.Audit(a, action, about(subject), false)
	resource := "the cluster"
	if a.Kind == kmsg.ACLResourceTypeTopic {
		resource = fmt.Sprintf("the topic '%s'", a.Name)
	}
	return schema.Errorf(schema.Forbidden, "%s is denied access to %s: it needs %s on %s.", a.Principal,
		about(subject), a.Operation, resource)
}

func about(subject string) string {
	if subject == "" {
		return "the global settings"
	}
	return fmt.Sprintf("subject '%s'", subject)
}

// denySchema does not reveal the subject to the caller.
func (r *Registry) denySchema(who Caller, v schema.Version) error {
	r.cluster.Audit(who.onSubject(describe, v.Subject), actionRead, fmt.Sprintf("id %d", v.ID), false)
	return schema.Errorf(schema.Forbidden, "%s is denied access to schema %d: it needs %s on a topic whose subject "+
		"has that schema.", who.Principal, v.ID, describe)
}

func (r *Registry) authorizeVersion(s *schema.State, who Caller, k schema.Key) error {
	if r.mayRead(s, who, []schema.Version{{Subject: k.Subject, Number: k.Version}}) {
		return nil
	}
	return r.authorize(who.onSubject(describe, k.Subject), actionRead, k.Subject)
}

// mayRead reports whether the caller may describe the subject of one of the versions, or of a schema that references
// one, directly or not. A schema is useless without its references.
func (r *Registry) mayRead(s *schema.State, who Caller, versions []schema.Version) bool {
	seen := map[int32]bool{}
	for len(versions) > 0 {
		var referrers []schema.Version
		for _, v := range versions {
			if r.mayDescribe(who, v.Subject) {
				return true
			}
			for _, id := range s.ReferencedBy(v.Key(), true) {
				if !seen[id] {
					seen[id], referrers = true, append(referrers, s.VersionsOf(id, true)...)
				}
			}
		}
		versions = referrers
	}
	return false
}
