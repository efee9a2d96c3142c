package acl

import (
	"iter"
	"net/netip"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/meta"
)

// Node is the principal of a node's own Kafka requests, and a super user. No client can have it, because the principal
// of every client begins with "User:".
const Node = "Node:sluice"

// pattern names resources of a kind: one, all, or those whose names begin alike.
type pattern struct {
	kind     kmsg.ACLResourceType
	prefixed bool
	name     string
}

// subject is whom a right is for. Either part may stand for all.
type subject struct{ principal, host string }

// verdict is what rights come to for somebody.
type verdict struct{ allowed, denied bits }

// Index answers who may do what, by the rights of one image.
type Index struct {
	rules  Rules
	super  map[string]bool
	roles  []role
	rights map[pattern]map[subject]verdict
	// lengths are those of the prefixes that there are, ascending: a name has at most one prefix of each.
	lengths map[kmsg.ACLResourceType][]int
	// granted are the patterns on which somebody is allowed something.
	granted map[subject][]pattern
}

// New makes an index of rights.
func New(rules Rules, rights iter.Seq[meta.Right]) *Index {
	x := &Index{
		rules: rules, super: make(map[string]bool), rights: make(map[pattern]map[subject]verdict), lengths: make(map[kmsg.ACLResourceType][]int),
		granted: make(map[subject][]pattern),
	}
	x.super[Node] = true
	for _, principal := range rules.SuperUsers {
		x.super[principal] = true
	}
	for name, r := range rules.Roles {
		x.roles = append(x.roles, newRole(name, r))
	}
	for r := range rights {
		x.add(r)
	}
	for _, lengths := range x.lengths {
		slices.Sort(lengths)
	}
	return x
}

func (x *Index) add(r meta.Right) {
	p := pattern{kmsg.ACLResourceType(r.ResourceType), kmsg.ACLResourcePatternType(r.PatternType) == kmsg.ACLResourcePatternTypePrefixed, r.Name}
	if x.rights[p] == nil {
		x.rights[p] = make(map[subject]verdict)
		if p.prefixed && !slices.Contains(x.lengths[p.kind], len(p.name)) {
			x.lengths[p.kind] = append(x.lengths[p.kind], len(p.name))
		}
	}
	who, operation := subject{r.Principal, canonical(r.Host)}, kmsg.ACLOperation(r.Operation)
	v, known := x.rights[p][who]
	switch {
	case kmsg.ACLPermissionType(r.Permission) == kmsg.ACLPermissionTypeAllow:
		v.allowed |= bit(operation) | implied[operation]
	case operation == kmsg.ACLOperationAll:
		v.denied = all
	default:
		v.denied |= bit(operation)
	}
	if !known {
		x.granted[who] = append(x.granted[who], p)
	}
	x.rights[p][who] = v
}

// canonical writes an address as those of connections are written. Rights have it as somebody typed it, and Java's tools write IPv6 addresses in full.
func canonical(host string) string {
	if addr, err := netip.ParseAddr(host); err == nil {
		return addr.Unmap().String()
	}
	return host
}

// Empty tells whether there are no rights.
func (x *Index) Empty() bool { return len(x.rights) == 0 }

// Super tells whether somebody may do everything whatever the rights are: a super user, and everybody where there are no rights.
func (x *Index) Super(principal string) bool {
	return x.super[principal] || x.Empty() && !x.rules.Closed
}

// Allows tells whether somebody may do something.
func (x *Index) Allows(a Access) bool {
	if x.Super(a.Principal) {
		return true
	}
	v, found := x.evaluate(a)
	return v.allows(a.Operation) || !found && !x.rules.Closed
}

// Denies reports whether a DENY ACL applies to an access.
func (x *Index) Denies(a Access) bool {
	v, _ := x.evaluate(a)
	return v.denied&bit(a.Operation) != 0
}

// evaluate combines the ACLs and the roles that apply to an access. found reports whether the resource has any ACL.
func (x *Index) evaluate(a Access) (v verdict, found bool) {
	var buffer [8]subject // enough for two roles without an allocation
	v, found = x.fitting(a.Kind, a.Name, x.appendSubjects(buffer[:0], a))
	for i := range x.roles {
		if member, ok := x.roles[i].member(a.Principal); ok && x.roles[i].allows(a, member) {
			v.allowed |= bit(a.Operation)
		}
	}
	return v, found
}

// Grants tells whether a right, or being a super user, allows somebody something: it is not enough that nobody has a right on it.
func (x *Index) Grants(a Access) bool {
	v, _ := x.evaluate(a)
	return x.super[a.Principal] || v.allows(a.Operation)
}

// AllowsAny tells whether there is a name, of a resource that exists or not, with which somebody may do something. The name in a does not matter.
func (x *Index) AllowsAny(a Access) bool {
	if x.Super(a.Principal) || !x.rules.Closed && x.rights[pattern{a.Kind, false, wildcard}] == nil {
		return true // in the second case everybody may use the names that no right is about
	}
	who := x.appendSubjects(nil, a)
	for _, s := range who {
		for _, p := range x.granted[s] {
			if p.kind == a.Kind && x.rights[p][s].allowed&bit(a.Operation) != 0 && !x.deniedOn(p, bit(a.Operation), who) {
				return true
			}
		}
	}
	return false
}

// deniedOn tells whether an operation is denied for all that a pattern names. A name that is denied leaves the others of a prefix.
func (x *Index) deniedOn(p pattern, operation bits, who []subject) bool {
	var v verdict
	switch {
	case p.prefixed:
		v, _ = x.wider(p.kind, p.name, who)
	case p.name == wildcard:
		v, _ = x.wider(p.kind, "", who)
	default:
		v, _ = x.fitting(p.kind, p.name, who)
	}
	return v.denied&operation != 0
}

// appendSubjects appends the subjects whose ACLs apply to an access.
func (x *Index) appendSubjects(to []subject, a Access) []subject {
	to = append(to, subject{a.Principal, a.Host}, subject{a.Principal, wildcard})
	to = append(to, subject{everybody, a.Host}, subject{everybody, wildcard})
	for _, r := range x.roles {
		if _, ok := r.member(a.Principal); ok {
			to = append(to, subject{r.principal, a.Host}, subject{r.principal, wildcard})
		}
	}
	return to
}

// fitting sums the rights up that are about a name. found: there are any, whoever they are for.
func (x *Index) fitting(kind kmsg.ACLResourceType, name string, who []subject) (v verdict, found bool) {
	v, found = x.wider(kind, name, who)
	if own := x.rights[pattern{kind, false, name}]; own != nil {
		v.add(own, who)
		found = true
	}
	return v, found
}

// wider is fitting without the rights on the one name.
func (x *Index) wider(kind kmsg.ACLResourceType, name string, who []subject) (v verdict, found bool) {
	if on := x.rights[pattern{kind, false, wildcard}]; on != nil {
		v.add(on, who)
		found = true
	}
	for _, n := range x.lengths[kind] {
		if n > len(name) {
			break
		}
		if on := x.rights[pattern{kind, true, name[:n]}]; on != nil {
			v.add(on, who)
			found = true
		}
	}
	return v, found
}

func (v verdict) allows(o kmsg.ACLOperation) bool {
	return v.denied&bit(o) == 0 && v.allowed&bit(o) != 0
}

func (v *verdict) add(on map[subject]verdict, who []subject) {
	for _, s := range who {
		w := on[s]
		v.allowed |= w.allowed
		v.denied |= w.denied
	}
}
