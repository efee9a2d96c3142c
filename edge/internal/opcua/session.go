package opcua

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uapolicy"
	"github.com/gopcua/opcua/uasc"

	"sluice/core/secret"
	"sluice/core/vfs"
)

const (
	// resumeWithin is how long the server is asked to keep a session and its subscription without the client. It
	// covers a reboot of the gateway host.
	resumeWithin = 10 * time.Minute
	// batchMax limits the nodes in a request, if the server's limits are not lower. An S7-1500 accepts this many.
	batchMax = 1000
	// nonceBytes is the minimum of the specification.
	nonceBytes = 32
)

// ticket is what the client needs to activate a session on another channel.
type ticket struct {
	Token string `json:"token,omitempty"`
	Nonce []byte `json:"nonce,omitempty"`
}

// session is an activated session on a channel.
type session struct {
	*channel
	config   *Server
	identity *identity
	endpoint *ua.EndpointDescription
	ticket   ticket
	resumed  bool

	layouts
	batch      int
	started    time.Time // when the server started, by its own clock
	namespaces atomic.Pointer[[]string]
}

// connect opens a channel and activates the session of old on it, or else a new session.
func (s *Server) connect(ctx context.Context, me *identity, old ticket) (*session, error) {
	e, err := s.endpoint(ctx)
	if err != nil {
		return nil, err
	}
	security := uasc.Config{SecurityPolicyURI: e.SecurityPolicyURI, SecurityMode: e.SecurityMode}
	if s.Security != securityNone {
		security.Certificate, security.LocalKey = me.chain, me.key
		security.RemoteCertificate, security.Thumbprint = e.ServerCertificate, uapolicy.Thumbprint(e.ServerCertificate)
	}
	c := &session{config: s, identity: me, endpoint: e}
	if c.channel, err = s.openChannel(ctx, security); err != nil {
		return nil, c.advise(fmt.Errorf("open a secure channel: %w", err), true)
	}
	if err := c.begin(ctx, old); err != nil {
		c.close()
		if _, closed := errors.AsType[closedError](err); closed && old.Token != "" {
			return s.connect(ctx, me, ticket{}) // some servers close the channel instead of rejecting the session
		}
		return nil, c.advise(err, false)
	}
	return c, nil
}

// advise adds the fix to the errors with which servers reject a client.
func (c *session) advise(err error, opening bool) error {
	code, _ := rejected(err)
	if closed, ok := errors.AsType[closedError](err); ok {
		code = closed.code
	}
	switch {
	case code == ua.StatusBadUserAccessDenied || code == ua.StatusBadIdentityTokenRejected ||
		code == ua.StatusBadIdentityTokenInvalid:
		return fmt.Errorf("%w; check user and passwordFile", err)
	case c.identity.file != "" && (code == ua.StatusBadSecurityChecksFailed ||
		code == ua.StatusBadCertificateUntrusted || opening && errors.Is(err, errClosed)):
		return fmt.Errorf("%w; add the client certificate %s to the server's trusted certificates",
			err, c.identity.file)
	}
	return err
}

func (c *session) begin(ctx context.Context, old ticket) error {
	if old.Token != "" {
		err := c.activate(ctx, old)
		if _, gone := rejected(err); !gone { // after a network error, the session may still exist
			c.resumed = true
			return err
		}
	}
	created, err := c.create(ctx)
	if err != nil {
		return fmt.Errorf("create a session: %w", err)
	}
	if err := c.activate(ctx, created); err != nil {
		c.end()
		return fmt.Errorf("activate the session: %w", err)
	}
	return nil
}

func (c *session) create(ctx context.Context) (ticket, error) {
	nonce := make([]byte, nonceBytes)
	_, _ = rand.Read(nonce) // it never fails
	c.token = nil
	r, err := call[*ua.CreateSessionResponse](ctx, c.channel, &ua.CreateSessionRequest{
		ClientDescription: &ua.ApplicationDescription{
			ApplicationURI: c.identity.uri, ProductURI: "urn:sluice", ApplicationType: ua.ApplicationTypeClient,
			ApplicationName: ua.NewLocalizedText("Sluice gateway"),
		},
		EndpointURL: c.config.URL, SessionName: "Sluice " + c.config.Name, ClientNonce: nonce,
		ClientCertificate: c.identity.chain, RequestedSessionTimeout: milliseconds(resumeWithin),
	})
	if err != nil {
		return ticket{}, err
	}
	if err := c.VerifySessionSignature(c.endpoint.ServerCertificate, nonce, r.ServerSignature.Signature); err != nil {
		return ticket{}, fmt.Errorf("the server's signature does not match its certificate: %w", err)
	}
	return ticket{r.AuthenticationToken.String(), slices.Clone(r.ServerNonce)}, nil
}

func (c *session) activate(ctx context.Context, t ticket) (err error) {
	if c.token, err = resolve(t.Token, nil); err != nil {
		return status(ua.StatusBadSessionIDInvalid)
	}
	user, err := c.userToken(t.Nonce)
	if err != nil {
		return err
	}
	var signature ua.SignatureData
	if c.config.Security != securityNone {
		leaf, err := uapolicy.ParseCertificate(c.endpoint.ServerCertificate) // a chain is signed by its first
		if err == nil {
			signature.Signature, signature.Algorithm, err = c.NewSessionSignature(slices.Clip(leaf.Raw), t.Nonce)
		}
		if err != nil {
			return err
		}
	}
	r, err := call[*ua.ActivateSessionResponse](ctx, c.channel, &ua.ActivateSessionRequest{
		ClientSignature: &signature, LocaleIDs: []string{"en"}, UserIdentityToken: ua.NewExtensionObject(user),
		UserTokenSignature: &ua.SignatureData{},
	})
	if err == nil {
		c.ticket = ticket{t.Token, slices.Clone(r.ServerNonce)}
	}
	return err
}

// userToken never lets a password leave unencrypted.
func (c *session) userToken(nonce []byte) (token any, err error) {
	s, password := c.config, ""
	if s.PasswordFile != "" {
		if password, err = secret.ReadFile(s.PasswordFile); err != nil {
			return nil, err
		}
	}
	for _, p := range c.endpoint.UserIdentityTokens {
		if s.User == "" && p.TokenType == ua.UserTokenTypeAnonymous {
			return &ua.AnonymousIdentityToken{PolicyID: p.PolicyID}, nil
		}
		if s.User == "" || p.TokenType != ua.UserTokenTypeUserName {
			continue
		}
		sealed, algorithm, err := c.EncryptUserPassword(
			p.SecurityPolicyURI, password, c.endpoint.ServerCertificate, nonce)
		if err == nil && (algorithm != "" || s.Security == securityEncrypt) {
			return &ua.UserNameIdentityToken{
				PolicyID: p.PolicyID, UserName: s.User, Password: sealed, EncryptionAlgorithm: algorithm,
			}, nil
		}
	}
	if s.User == "" {
		return nil, errors.New("the server does not allow anonymous sessions: set user and passwordFile")
	}
	return nil, errors.New("the server accepts no encrypted password with this security: " +
		"use security: encrypt, or enable user names on the server")
}

// end closes the session, and deletes its subscriptions.
func (c *session) end() {
	ctx, cancel := context.WithTimeout(context.Background(), goodbyeTimeout)
	defer cancel()
	// If this fails, the session expires.
	_, _ = call[*ua.CloseSessionResponse](ctx, c.channel, &ua.CloseSessionRequest{DeleteSubscriptions: true})
}

// inspect reads the server's namespaces, start time and operation limits.
func (c *session) inspect(ctx context.Context) error {
	nodes := []uint32{
		id.Server_NamespaceArray, id.Server_ServerStatus_StartTime,
		id.Server_ServerCapabilities_OperationLimits_MaxNodesPerRead,
		id.Server_ServerCapabilities_OperationLimits_MaxNodesPerBrowse,
		id.Server_ServerCapabilities_OperationLimits_MaxMonitoredItemsPerCall,
	}
	c.batch = cmp.Or(c.batch, len(nodes))
	var namespaces []string
	batch := batchMax
	err := c.read(ctx, len(nodes), func(i int) *ua.ReadValueID { return valueOf(ua.NewNumericNodeID(0, nodes[i])) },
		func(_ int, v *ua.DataValue, _ time.Time) error {
			switch v := v.Value.Value().(type) {
			case []string:
				namespaces = v
			case time.Time:
				c.started = v
			case uint32:
				batch = int(min(uint32(batch), cmp.Or(v, batchMax)))
			}
			return nil
		})
	if err != nil {
		return fmt.Errorf("read the server's namespaces: %w", err)
	}
	c.batch = batch
	c.namespaces.Store(&namespaces)
	return nil
}

// ping keeps the session alive, and returns the server's time.
func (c *session) ping(ctx context.Context) (now time.Time, err error) {
	node := valueOf(ua.NewNumericNodeID(0, id.Server_ServerStatus_State))
	err = c.read(ctx, 1, func(int) *ua.ReadValueID { return node }, func(_ int, _ *ua.DataValue, at time.Time) error {
		now = at
		return nil
	})
	return now, err
}

func (c *session) node(p *point) *ua.NodeID {
	node, _ := resolve(p.node, *c.namespaces.Load()) // checked with the list
	return node
}

func valueOf(node *ua.NodeID) *ua.ReadValueID { return attributeOf(node, ua.AttributeIDValue) }

func attributeOf(node *ua.NodeID, attribute ua.AttributeID) *ua.ReadValueID {
	return &ua.ReadValueID{NodeID: node, AttributeID: attribute, DataEncoding: &ua.QualifiedName{}}
}

// read reads n attributes in as many requests as the server's limits require. each also gets the server's time.
func (c *session) read(ctx context.Context, n int, what func(i int) *ua.ReadValueID,
	each func(i int, v *ua.DataValue, at time.Time) error) error {
	for first, usual := 0, c.batch; first < n; {
		request := &ua.ReadRequest{TimestampsToReturn: ua.TimestampsToReturnBoth}
		for i := first; i < min(n, first+c.batch); i++ {
			request.NodesToRead = append(request.NodesToRead, what(i))
		}
		r, err := call[*ua.ReadResponse](ctx, c.channel, request)
		if c.shrink(err, len(request.NodesToRead)) {
			continue
		}
		if code, _ := rejected(err); code == ua.StatusBadResponseTooLarge { // this value alone
			c.batch = usual
			r, err = c.readInstead(ctx, code)
		}
		if err := checkCount(err, func() int { return len(r.Results) }, len(request.NodesToRead)); err != nil {
			return err
		}
		for _, v := range r.Results {
			if err := each(first, v, r.ResponseHeader.Timestamp); err != nil {
				return err
			}
			first++
		}
	}
	return nil
}

// readInstead returns a response with the server's time, and a status in place of the one value.
func (c *session) readInstead(ctx context.Context, code ua.StatusCode) (*ua.ReadResponse, error) {
	r, err := call[*ua.ReadResponse](ctx, c.channel, &ua.ReadRequest{
		NodesToRead: []*ua.ReadValueID{valueOf(ua.NewNumericNodeID(0, id.Server_ServerStatus_State))},
	})
	if err == nil {
		r.Results = []*ua.DataValue{{Status: code, Value: new(ua.Variant)}}
	}
	return r, err
}

// shrink halves the batches if the server finds a request of n nodes too large, and reports whether to try again.
func (c *session) shrink(err error, n int) bool {
	code, _ := rejected(err)
	large := code == ua.StatusBadTooManyOperations || code == ua.StatusBadResponseTooLarge ||
		code == ua.StatusBadRequestTooLarge || code == ua.StatusBadEncodingLimitsExceeded
	if large && n > 1 {
		c.batch = n / 2
	}
	return large && n > 1
}

// checkCount returns err, or an error unless the response has one result for each operation.
func checkCount(err error, results func() int, operations int) error {
	if err == nil && results() != operations {
		return fmt.Errorf("the server returned %d results for %d operations", results(), operations)
	}
	return err
}

func milliseconds(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// visit runs use in a session of its own, for the command line.
func (s *Server) visit(ctx context.Context, dataDir string, use func(*session) error) error {
	config := s.withDefaults()
	me, err := config.identity(vfs.OS, dataDir)
	if err != nil {
		return err
	}
	c, err := config.connect(ctx, me, ticket{})
	if err != nil {
		return err
	}
	defer c.close()
	defer c.end()
	if err := c.inspect(ctx); err != nil {
		return err
	}
	return use(c)
}
