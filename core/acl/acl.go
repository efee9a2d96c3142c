// Package acl evaluates permissions: the Kafka ACLs of one metadata image, and the roles of a node's configuration.
//
// The rules are those of Kafka's StandardAuthorizer. A check visits only the patterns that match one name, so its cost
// does not depend on the number of ACLs. An Index is immutable and safe for concurrent use. Package authorizer decides
// which permissions a request needs.
package acl

import (
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Anonymous is the principal of a client that has not authenticated.
const Anonymous = "User:ANONYMOUS"

// ClusterName is the name of the only resource of type cluster.
const ClusterName = "kafka-cluster"

const (
	everybody = "User:*"
	wildcard  = "*" // as a host, or as the literal name of all resources of a type
)

// Access is an operation that a principal wants to perform on a resource.
type Access struct {
	Principal string // in Kafka's form: "User:alice"
	Host      string
	Operation kmsg.ACLOperation
	Kind      kmsg.ACLResourceType
	Name      string
	Scope     Scope
}

// A Scope is a part of an operation that a role can grant or withhold separately. ACLs ignore it.
type Scope int8

// The scopes.
const (
	Unrestricted      Scope = iota
	StandardSettings        // of Create: the topic gets the settings of systopic.Standard
	ProducerState           // of Read: DescribeProducers, which returns no records
	ExportCredentials       // of Alter on the cluster: read the SCRAM verifiers, for a backup
	SchemaRegistry          // of an operation on a topic: it applies to the topic's subjects, not to the topic
	OldRecords              // of Delete on a topic: DeleteRecords, which leaves the topic
)

// Rules apply in addition to the ACLs.
type Rules struct {
	SuperUsers []string // may do everything, whatever the ACLs are (Kafka's super.users)
	// Closed denies access to resources without an ACL (the opposite of Kafka's allow.everyone.if.no.acl.found).
	Closed bool
	Roles  map[string]Role // by the names in RoleNames
	// VerifyGatewayNames lets a member of the role gateway write records only in its own name, that of [MemberName].
	VerifyGatewayNames bool
}

// bits is a set of operations.
type bits uint32

const all bits = 1<<32 - 1

func bit(o kmsg.ACLOperation) bits { return 1 << uint8(o) }

// implied lists the operations that an allowed operation includes. A denied operation includes no others.
var implied = map[kmsg.ACLOperation]bits{
	kmsg.ACLOperationAll:          all,
	kmsg.ACLOperationRead:         bit(kmsg.ACLOperationDescribe),
	kmsg.ACLOperationWrite:        bit(kmsg.ACLOperationDescribe),
	kmsg.ACLOperationDelete:       bit(kmsg.ACLOperationDescribe),
	kmsg.ACLOperationAlter:        bit(kmsg.ACLOperationDescribe),
	kmsg.ACLOperationAlterConfigs: bit(kmsg.ACLOperationDescribeConfigs),
}
