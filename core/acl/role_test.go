package acl

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/meta"
)

func TestRoles(t *testing.T) {
	const depot, old = "User:gateway/depot", "User:pump-house"
	const toRead, toWrite, toCreate = kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationCreate
	entry := func(principal, topic string, p kmsg.ACLPermissionType) meta.Right {
		return meta.Right{
			ResourceType: int8(onTopic), PatternType: int8(kmsg.ACLResourcePatternTypeLiteral), Name: topic,
			Principal: principal, Host: "*", Operation: int8(toWrite), Permission: int8(p),
		}
	}
	x := New(Rules{Closed: true, Roles: map[string]Role{
		RoleGateway: {Users: []string{"User:gateway/*", old}, Write: []string{"mqtt", "mqtt.*", "site.{name}"}},
		RoleConnect: {Users: []string{"User:connect/*"}, Read: []string{"*", "sluice.readings"}},
		RoleMonitor: {Users: []string{"User:*"}},
		RoleBridge:  {Users: []string{"User:bridge"}, Write: []string{"*"}},
		RoleCommand: {Users: []string{"User:sender"}},
	}}, slices.Values([]meta.Right{
		entry("Role:gateway", "plant", kmsg.ACLPermissionTypeAllow),
		entry(depot, "mqtt.closed", kmsg.ACLPermissionTypeDeny),
	}))
	for _, c := range []struct {
		principal string
		operation kmsg.ACLOperation
		topic     string
		scope     Scope
		want      bool
	}{
		{depot, toWrite, "mqtt", Unrestricted, true},
		{depot, toWrite, "mqtt.a", Unrestricted, true},
		{depot, toWrite, "mqtt2", Unrestricted, false},
		{depot, toRead, "mqtt", Unrestricted, false},
		{depot, toRead, "mqtt", ProducerState, true},
		{depot, toCreate, "mqtt", Unrestricted, false},
		{depot, toCreate, "mqtt", StandardSettings, true},
		{depot, toWrite, "site.depot", Unrestricted, true},
		{depot, toWrite, "site.pump-house", Unrestricted, false},
		{old, toWrite, "site.pump-house", Unrestricted, true},
		{depot, toRead, "sluice.dead-letter.depot", Unrestricted, true},
		{depot, toRead, "sluice.dead-letter.depot-2", Unrestricted, false},
		{depot, toRead, "sluice.dead-letter", Unrestricted, false},
		{depot, toWrite, "sluice.gateway-config", Unrestricted, false},
		{"User:gateway/*", toRead, "sluice.dead-letter.depot", Unrestricted, false},
		{"User:gateway/", toWrite, "mqtt", Unrestricted, false},
		{"User:gateway", toWrite, "mqtt", Unrestricted, false},
		{depot, toRead, "sluice.commands.depot", Unrestricted, true},
		{depot, toRead, "sluice.commands.depot-2", Unrestricted, false},
		{depot, toWrite, "sluice.commands.depot", Unrestricted, false},
		{depot, toRead, "sluice.command-states", Unrestricted, false},
		{"User:bridge", toWrite, "sluice.commands.depot", Unrestricted, false},
		{"User:sender", toWrite, "sluice.commands.depot", Unrestricted, true},
		{"User:sender", toWrite, "sluice.command-states", Unrestricted, false},
		{depot, toWrite, "plant", Unrestricted, true},
		{"User:alice", toWrite, "plant", Unrestricted, false},
		{depot, toWrite, "mqtt.closed", Unrestricted, false},
		{old, toWrite, "mqtt.closed", Unrestricted, true},
		{"User:connect/a", toRead, "anything", Unrestricted, true},
		{"User:connect/a", toRead, "sluice.readings", Unrestricted, true},
		{"User:connect/a", toRead, "sluice.audit", Unrestricted, false},
		{"User:alice", kmsg.ACLOperationDescribe, "mqtt", Unrestricted, true},
		{depot, toWrite, "mqtt.a", SchemaRegistry, false},
		{depot, toWrite, "sluice.presence", SchemaRegistry, false},
		{depot, toWrite, "plant", SchemaRegistry, true},
		{"User:sender", toWrite, "sluice.commands.depot", SchemaRegistry, false},
		{"User:bridge", toWrite, "mqtt", SchemaRegistry, true},
		{"User:alice", kmsg.ACLOperationDescribe, "mqtt", SchemaRegistry, true},
		{Anonymous, kmsg.ACLOperationDescribe, "mqtt", Unrestricted, false},
	} {
		a := Access{c.principal, "10.0.0.1", c.operation, onTopic, c.topic, c.scope}
		if got := x.Allows(a); got != c.want {
			t.Errorf("%+v: allowed %t, want %t", a, got, c.want)
		}
	}
}
