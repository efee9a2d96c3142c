package backup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/fxamacker/cbor/v2"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice/core/scram"
)

// settingKinds maps Setting.Kind to Kafka's resource types.
var settingKinds = map[string]kmsg.ConfigResourceType{"broker": kmsg.ConfigResourceTypeBroker,
	"group": kmsg.ConfigResourceTypeGroupConfig}

// ACL is a Kafka ACL.
type ACL struct {
	Resource   kmsg.ACLResourceType        `json:"resource"`
	Pattern    kmsg.ACLResourcePatternType `json:"pattern"`
	Name       string                      `json:"name"`
	Principal  string                      `json:"principal"`
	Host       string                      `json:"host"`
	Operation  kmsg.ACLOperation           `json:"operation"`
	Permission kmsg.ACLPermissionType      `json:"permission"`
}

// Quota is a client quota. A nil entity name means the default.
type Quota struct {
	Entity map[string]*string `json:"entity"` // "user", "client-id", "ip"
	Limits map[string]float64 `json:"limits"`
}

// User is a SCRAM credential. Only Sluice returns the keys, and only to principals that may alter the cluster.
type User struct {
	Name       string `json:"name"`
	Mechanism  int8   `json:"mechanism"`
	Iterations int32  `json:"iterations"`
	Salt       []byte `json:"salt,omitempty"`
	StoredKey  []byte `json:"storedKey,omitempty"`
	ServerKey  []byte `json:"serverKey,omitempty"`
}

// MissingPasswords counts the credentials whose keys are not in the state.
func (s *State) MissingPasswords() (n int) {
	for _, u := range s.Users {
		if u.StoredKey == nil {
			n++
		}
	}
	return n
}

// readMetadata adds the settings, ACLs, quotas and users that s does not exclude. It skips what the cluster has no API
// for.
func (c *cluster) readMetadata(ctx context.Context, s *State) error {
	for _, part := range []struct {
		api  kmsg.Key
		name string
		read func(context.Context, *State) error
	}{
		{kmsg.DescribeConfigs, partSettings, c.readSettings},
		{kmsg.DescribeACLs, partACLs, c.readACLs},
		{kmsg.DescribeClientQuotas, partQuotas, c.readQuotas},
		{kmsg.DescribeUserSCRAMCredentials, partUsers, c.readUsers},
	} {
		exists, err := c.supports(ctx, part.api)
		if err != nil {
			return err
		}
		if !exists || s.Excluded.part(part.name) {
			continue
		}
		switch err := part.read(ctx, s); {
		case errors.Is(err, kerr.SecurityDisabled): // Kafka without an authorizer has no ACLs
		case isPermanent(err):
			s.Incomplete = append(s.Incomplete, fmt.Sprintf("%s: %s", part.name, reason(err)))
		case err != nil:
			return fmt.Errorf("read %s: %w", part.name, err)
		}
	}
	if n := s.MissingPasswords(); n > 0 && !s.Excluded.part(partPasswords) {
		s.Incomplete = append(s.Incomplete, fmt.Sprintf("passwords: cannot read %d SCRAM credentials (reading them "+
			"requires a Sluice cluster, and a user with the backup role or Alter permission on the cluster)", n))
	}
	return nil
}

// dynamicValues returns the configuration values that come from the given sources.
func dynamicValues(configs []kadm.Config, sources ...kmsg.ConfigSource) map[string]string {
	out := map[string]string{}
	for _, c := range configs {
		if slices.Contains(sources, c.Source) && c.Value != nil {
			out[c.Key] = *c.Value
		}
	}
	return out
}

func (c *cluster) readSettings(ctx context.Context, s *State) error {
	found, err := c.admin.DescribeBrokerConfigs(ctx) // cluster-wide
	if err != nil {
		return err
	}
	s.addSettings("broker", found, kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	nodes, err := c.admin.ListBrokers(ctx)
	if err != nil {
		return err
	}
	if found, err = c.admin.DescribeBrokerConfigs(ctx, nodes.NodeIDs()...); err != nil {
		return err
	}
	s.addSettings("broker", found, kmsg.ConfigSourceDynamicBrokerConfig)
	names, err := c.configResources(ctx, kmsg.ConfigResourceTypeGroupConfig)
	if err != nil {
		return err
	}
	names = slices.DeleteFunc(names, s.Excluded.group)
	groups, err := c.describeConfigs(ctx, kmsg.ConfigResourceTypeGroupConfig, names)
	s.addSettings("group", slices.Collect(maps.Values(groups)), kmsg.ConfigSourceGroupConfig)
	return err
}

func (s *State) addSettings(kind string, found kadm.ResourceConfigs, source kmsg.ConfigSource) {
	for _, r := range found {
		if r.Err != nil && !(errors.Is(r.Err, kerr.GroupAuthorizationFailed) && s.Excluded.part(partHidden)) {
			s.Incomplete = append(s.Incomplete,
				fmt.Sprintf("cannot read the settings of %s %s: %s", kind, r.Name, reason(r.Err)))
		}
		for name, value := range dynamicValues(r.Configs, source) {
			s.Settings = append(s.Settings, Setting{kind, r.Name, name, value})
		}
	}
}

// configResources lists the resources of one type. It returns nothing before Kafka 4.1.
func (c *cluster) configResources(ctx context.Context, kind kmsg.ConfigResourceType) (names []string, err error) {
	if exists, err := c.supports(ctx, kmsg.ListConfigResources); err != nil || !exists {
		return nil, err
	}
	req := kmsg.NewPtrListConfigResourcesRequest()
	req.ResourceTypes = []int8{int8(kind)}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil || resp.Version == 0 { // version 0 is for other resources
		return nil, err
	}
	for _, r := range resp.ConfigResources {
		names = append(names, r.Name)
	}
	return names, kerr.ErrorForCode(resp.ErrorCode)
}

// describeConfigs returns the settings of resources by name. Unlike kadm, it continues after a denial.
func (c *cluster) describeConfigs(ctx context.Context, kind kmsg.ConfigResourceType,
	names []string) (map[string]kadm.ResourceConfig, error) {
	if len(names) == 0 {
		return nil, nil
	}
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name})
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	out := map[string]kadm.ResourceConfig{}
	for _, r := range resp.Resources {
		found := kadm.ResourceConfig{Name: r.ResourceName, Err: kerr.ErrorForCode(r.ErrorCode)}
		for _, v := range r.Configs {
			found.Configs = append(found.Configs, kadm.Config{Key: v.Name, Value: v.Value, Source: v.Source})
		}
		out[r.ResourceName] = found
	}
	return out, nil
}

func (c *cluster) readACLs(ctx context.Context, s *State) error {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType, req.Operation, req.PermissionType = kmsg.ACLResourceTypeAny,
		kmsg.ACLResourcePatternTypeAny, kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	if err := responseError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return err
	}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			s.ACLs = append(s.ACLs, ACL{r.ResourceType, r.ResourcePatternType, r.ResourceName, a.Principal, a.Host,
				a.Operation, a.PermissionType})
		}
	}
	return nil
}

func (c *cluster) readQuotas(ctx context.Context, s *State) error {
	resp, err := kmsg.NewPtrDescribeClientQuotasRequest().RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	if err := responseError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return err
	}
	for _, e := range resp.Entries {
		q := Quota{Entity: map[string]*string{}, Limits: map[string]float64{}}
		for _, part := range e.Entity {
			q.Entity[part.Type] = part.Name
		}
		for _, v := range e.Values {
			q.Limits[v.Key] = v.Value
		}
		s.Quotas = append(s.Quotas, q)
	}
	return nil
}

func (c *cluster) readUsers(ctx context.Context, s *State) error {
	var known []scram.Credential
	var err error
	if !s.Excluded.part(partPasswords) {
		known, err = c.credentials(ctx)
	}
	for _, u := range known {
		s.Users = append(s.Users, User{u.User, u.Mechanism, u.Iterations, u.Salt, u.StoredKey, u.ServerKey})
	}
	if err != nil || known != nil {
		return err
	}
	resp, err := kmsg.NewPtrDescribeUserSCRAMCredentialsRequest().RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	if err := responseError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return err
	}
	for _, u := range resp.Results {
		for _, i := range u.CredentialInfos {
			s.Users = append(s.Users, User{Name: u.User, Mechanism: i.Mechanism, Iterations: i.Iterations})
		}
	}
	return nil
}

// credentials reads the SCRAM credentials with their keys. It returns nil if the cluster does not reveal them.
func (c *cluster) credentials(ctx context.Context) ([]scram.Credential, error) {
	if exists, err := c.supports(ctx, kmsg.AlterUserSCRAMCredentials); err != nil || !exists {
		return nil, err
	}
	req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
	req.UnknownTags.Set(scram.KeysTag, []byte{})
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil, err
	}
	var known []scram.Credential
	resp.UnknownTags.Each(func(key uint32, value []byte) {
		if key == scram.KeysTag {
			known = []scram.Credential{}
			err = cbor.Unmarshal(value, &known)
		}
	})
	return known, err
}

// writeUsers restores the credentials. It sends one request per mechanism, because a request may name a user only once.
func (c *cluster) writeUsers(ctx context.Context, s *State) error {
	for _, mechanism := range []int8{scram.SHA256, scram.SHA512} {
		req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
		for _, u := range s.Users {
			if u.StoredKey == nil || u.Mechanism != mechanism {
				continue
			}
			e := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion()
			e.Name, e.Mechanism, e.Iterations, e.Salt, e.SaltedPassword = u.Name, u.Mechanism, u.Iterations, u.Salt,
				u.ServerKey
			e.UnknownTags.Set(scram.KeysTag, slices.Concat(u.StoredKey, u.ServerKey))
			req.Upsertions = append(req.Upsertions, e)
		}
		if len(req.Upsertions) == 0 {
			continue
		}
		resp, err := req.RequestWith(ctx, c.client)
		if err != nil {
			return err
		}
		for _, r := range resp.Results {
			if err := responseError(r.ErrorCode, r.ErrorMessage); err != nil {
				return fmt.Errorf("%s: %w", r.User, err)
			}
		}
	}
	return nil
}

// responseError converts an error code and its message to an error.
func responseError(code int16, message *string) error {
	err := kerr.ErrorForCode(code)
	if err != nil && message != nil && *message != "" {
		return fmt.Errorf("%w (%s)", err, *message)
	}
	return err
}

// writeSettings restores the settings of the cluster, its nodes and groups. It reports and skips those of missing
// nodes. If the cluster rejects some settings, the others are still applied.
func (c *cluster) writeSettings(ctx context.Context, s *State, report func(string)) error {
	nodes, err := c.admin.ListBrokers(ctx)
	if err != nil {
		return err
	}
	byResource := map[[2]string][]Setting{}
	for _, v := range s.Settings {
		if id, err := strconv.Atoi(v.Of); v.Kind == "broker" && v.Of != "" &&
			(err != nil || !slices.Contains(nodes.NodeIDs(), int32(id))) {
			report(fmt.Sprintf("%s=%s was not restored: it is for node %s, which is not in this cluster", v.Name,
				v.Value, v.Of))
			continue
		}
		if was := v.Value; v.capMinISR(len(nodes)) {
			report(fmt.Sprintf("%s is lowered to %s: this cluster has too few nodes for the backup's value of %s",
				v.Name, v.Value, was))
		}
		byResource[[2]string{v.Kind, v.Of}] = append(byResource[[2]string{v.Kind, v.Of}], v)
	}
	for _, list := range byResource {
		rejected := c.alter(ctx, settingKinds[list[0].Kind], list[0].Of, list, nil)
		err = errors.Join(err, wrap(rejected, "%s %q", list[0].Kind, list[0].Of))
	}
	return err
}

// alter sets and deletes configuration values of one resource.
func (c *cluster) alter(ctx context.Context, kind kmsg.ConfigResourceType, of string, set []Setting,
	unset []string) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	r := kmsg.NewIncrementalAlterConfigsRequestResource()
	r.ResourceType, r.ResourceName = kind, of
	for _, v := range set {
		e := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		e.Name, e.Value = v.Name, &v.Value
		r.Configs = append(r.Configs, e)
	}
	for _, name := range unset {
		e := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
		e.Name, e.Op = name, kmsg.IncrementalAlterConfigOpDelete
		r.Configs = append(r.Configs, e)
	}
	req.Resources = append(req.Resources, r)
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		if err := responseError(r.ErrorCode, r.ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}

// writeACLs creates the ACLs. Existing ACLs are kept.
func (c *cluster) writeACLs(ctx context.Context, s *State) error {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, a := range s.ACLs {
		e := kmsg.NewCreateACLsRequestCreation()
		e.ResourceType, e.ResourcePatternType, e.ResourceName = a.Resource, a.Pattern, a.Name
		e.Principal, e.Host, e.Operation, e.PermissionType = a.Principal, a.Host, a.Operation, a.Permission
		req.Creations = append(req.Creations, e)
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	for _, r := range resp.Results {
		if err := responseError(r.ErrorCode, r.ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}

func (c *cluster) writeQuotas(ctx context.Context, s *State) error {
	req := kmsg.NewPtrAlterClientQuotasRequest()
	for _, q := range s.Quotas {
		e := kmsg.NewAlterClientQuotasRequestEntry()
		for kind, name := range q.Entity {
			part := kmsg.NewAlterClientQuotasRequestEntryEntity()
			part.Type, part.Name = kind, name
			e.Entity = append(e.Entity, part)
		}
		for name, value := range q.Limits {
			op := kmsg.NewAlterClientQuotasRequestEntryOp()
			op.Key, op.Value = name, value
			e.Ops = append(e.Ops, op)
		}
		req.Entries = append(req.Entries, e)
	}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return err
	}
	for _, r := range resp.Entries {
		if err := responseError(r.ErrorCode, r.ErrorMessage); err != nil {
			return err
		}
	}
	return nil
}
