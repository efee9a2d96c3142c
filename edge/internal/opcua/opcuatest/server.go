// Package opcuatest is an OPC UA server for tests, whose faults a test controls. It has no security, and reports each
// change at once. loadtest/opcua tests against real servers.
package opcuatest

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/gopcua/opcua/id"
	"github.com/gopcua/opcua/ua"
	"github.com/gopcua/opcua/uacp"
	"github.com/gopcua/opcua/uasc"
)

// Namespace has the index 1, and the variables.
const Namespace = "urn:test"

// keepAlive is short, so that no test waits for one.
const keepAlive = 50 * time.Millisecond

// Faults change the server's behaviour.
type Faults struct {
	// Intercept sees each request and its response. It returns the response to send, or nil to close the connection.
	Intercept func(ua.Request, ua.Response) ua.Response
	Silent    bool          // the existing subscriptions never publish
	Clock     time.Duration // by which the server's clock is ahead
	QueueMax  uint32        // of a monitored item; 0 for no limit
	BatchMax  int           // of a Read request, which the server does not announce; 0 for no limit
	// ItemsMax limits the monitored items of a subscription, and SessionItemsMax those of all; 0 for no limit.
	ItemsMax, SessionItemsMax int
	// NoOverflowFlag makes a full queue drop values without marking the next one.
	NoOverflowFlag bool
	Source         time.Time // the source timestamp of all values; zero for the time of their change
	// IntervalMin makes the server grant the requested publishing interval, but no shorter one. It publishes as usual.
	IntervalMin time.Duration
}

// Server serves until the test ends.
type Server struct {
	listener *uacp.Listener

	mu            sync.Mutex
	faults        Faults
	started       time.Time
	lastID        uint32
	turn          int // of the subscriptions, in responding to Publish
	values        map[string]*ua.DataValue
	conns         []*uacp.Conn
	sessions      map[uint32]bool
	subscriptions map[uint32]*subscription
}

type subscription struct {
	session, sequence uint32
	silent            bool
	items             []*item
	kept              map[uint32]*ua.NotificationMessage
}

type item struct {
	name         string
	handle, size uint32
	queue        []ua.DataValue
}

// Start returns a running server without variables.
func Start(t *testing.T) *Server { return StartLimited(t, nil) }

// StartLimited is like Start, for a server that announces limits, and closes the connection if a request exceeds them.
func StartLimited(t *testing.T, limits *uacp.Acknowledge) *Server {
	l, err := uacp.Listen(context.Background(), "opc.tcp://127.0.0.1:0", limits)
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{listener: l, values: map[string]*ua.DataValue{}}
	s.Restart()
	ctx := t.Context()
	t.Cleanup(func() {
		_ = l.Close()
		s.Restart()
	})
	go func() {
		for ctx.Err() == nil {
			if conn, err := l.Accept(ctx); err == nil {
				go s.serve(ctx, conn)
			}
		}
	}()
	return s
}

// Address returns the host and port.
func (s *Server) Address() string { return s.listener.Addr().String() }

// SetFaults replaces the faults.
func (s *Server) SetFaults(f Faults) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.faults = f
	for _, sub := range s.subscriptions {
		sub.silent = f.Silent
	}
}

// Set creates or changes a variable. No message falls between the values.
func (s *Server) Set(name string, values ...any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, v := range values {
		s.set(name, v)
	}
}

func (s *Server) set(name string, value any) {
	v := dataValue(value)
	v.SourceTimestamp = cmp.Or(s.faults.Source, s.now())
	v.UpdateMask()
	s.values[name] = v
	for _, sub := range s.subscriptions {
		for _, it := range sub.items {
			if it.name != name {
				continue
			}
			if it.queue = append(it.queue, *v); len(it.queue) > int(it.size) {
				if it.queue = it.queue[1:]; it.size > 1 && !s.faults.NoOverflowFlag {
					it.queue[0].Status |= 0x0480
					it.queue[0].UpdateMask()
				}
			}
		}
	}
}

// Get returns the value of a variable.
func (s *Server) Get(name string) any {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.values[name].Value.Value()
}

// Forget drops the messages that await an acknowledgement.
func (s *Server) Forget() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sub := range s.subscriptions {
		clear(sub.kept)
	}
}

// ExpireSessions ends the sessions, and keeps their subscriptions.
func (s *Server) ExpireSessions() {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.sessions)
}

// Restart closes all connections, and forgets all but the variables. Ids are then used again.
func (s *Server) Restart() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, conn := range s.conns {
		_ = conn.Close()
	}
	s.started, s.lastID, s.conns = time.Now(), 0, nil
	s.sessions, s.subscriptions = map[uint32]bool{}, map[uint32]*subscription{}
}

// Counts returns the numbers of sessions, subscriptions and messages that await an acknowledgement.
func (s *Server) Counts() (sessions, subscriptions, unacknowledged int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sub := range s.subscriptions {
		unacknowledged += len(sub.kept)
	}
	return len(s.sessions), len(s.subscriptions), unacknowledged
}

func (s *Server) now() time.Time { return time.Now().Add(s.faults.Clock) }

func (s *Server) serve(ctx context.Context, conn *uacp.Conn) {
	defer func() { _ = conn.Close() }()
	s.mu.Lock()
	s.conns = append(s.conns, conn)
	s.mu.Unlock()
	security := &uasc.Config{SecurityPolicyURI: ua.SecurityPolicyURINone, SecurityMode: ua.MessageSecurityModeNone}
	channel, err := uasc.NewServerSecureChannel("", conn, security, make(chan error, 1), 1, 1, 1)
	for err == nil {
		m := channel.Receive(ctx)
		if err = m.Err; m.Request() == nil {
			continue
		}
		go func() {
			if response := s.respond(m.Request()); response == nil {
				_ = conn.Close()
			} else if _, unanswered := response.(silence); !unanswered {
				_ = channel.SendResponseWithContext(ctx, m.RequestID, response) // the reader notices a failure
			}
		}()
	}
}

// silence is the response to a request that gets none.
type silence struct{ *ua.ServiceFault }

// Fault returns a response that rejects a request.
func Fault(code ua.StatusCode) ua.Response {
	return &ua.ServiceFault{ResponseHeader: &ua.ResponseHeader{
		ServiceResult: code, ServiceDiagnostics: &ua.DiagnosticInfo{},
	}}
}

func (s *Server) respond(request ua.Request) ua.Response {
	if _, ok := request.(*ua.PublishRequest); ok {
		time.Sleep(keepAlive)
	}
	s.mu.Lock()
	response, intercept := s.handle(request, request.Header().AuthenticationToken.IntID()), s.faults.Intercept
	if response.Header() == nil {
		response.SetHeader(Fault(ua.StatusOK).Header())
	}
	response.Header().Timestamp = s.now()
	s.mu.Unlock()
	if intercept != nil {
		return intercept(request, response)
	}
	return response
}

// Endpoint returns an endpoint for anonymous users and for passwords that only the channel protects.
func Endpoint(policy string, mode ua.MessageSecurityMode, certificate []byte) *ua.EndpointDescription {
	return &ua.EndpointDescription{
		Server:            &ua.ApplicationDescription{ApplicationName: &ua.LocalizedText{}},
		SecurityPolicyURI: ua.SecurityPolicyURIPrefix + policy, SecurityMode: mode, ServerCertificate: certificate,
		UserIdentityTokens: []*ua.UserTokenPolicy{
			{TokenType: ua.UserTokenTypeAnonymous}, {TokenType: ua.UserTokenTypeUserName},
		},
	}
}

func (s *Server) handle(request ua.Request, session uint32) ua.Response {
	switch request.(type) {
	case *ua.GetEndpointsRequest:
		return &ua.GetEndpointsResponse{
			Endpoints: []*ua.EndpointDescription{Endpoint("None", ua.MessageSecurityModeNone, nil)},
		}
	case *ua.CreateSessionRequest:
		s.lastID++
		s.sessions[s.lastID] = true
		token := ua.NewNumericNodeID(0, s.lastID)
		return &ua.CreateSessionResponse{
			SessionID: token, AuthenticationToken: token, ServerSignature: &ua.SignatureData{},
		}
	}
	if !s.sessions[session] {
		return Fault(ua.StatusBadSessionIDInvalid)
	}
	switch r := request.(type) {
	case *ua.ActivateSessionRequest:
		return &ua.ActivateSessionResponse{}
	case *ua.CloseSessionRequest:
		delete(s.sessions, session)
		maps.DeleteFunc(s.subscriptions, func(_ uint32, sub *subscription) bool { return sub.session == session })
		return &ua.CloseSessionResponse{}
	case *ua.ReadRequest:
		if s.faults.BatchMax > 0 && len(r.NodesToRead) > s.faults.BatchMax {
			return Fault(ua.StatusBadTooManyOperations)
		}
		response := &ua.ReadResponse{}
		for _, what := range r.NodesToRead {
			response.Results = append(response.Results, s.read(what))
		}
		return response
	case *ua.WriteRequest:
		w := r.NodesToWrite[0]
		if w.Value.EncodingMask != ua.DataValueValue ||
			w.Value.Value.Type() != s.values[w.NodeID.StringID()].Value.Type() {
			return &ua.WriteResponse{Results: []ua.StatusCode{ua.StatusBadTypeMismatch}}
		}
		s.set(w.NodeID.StringID(), w.Value.Value.Value())
		return &ua.WriteResponse{Results: []ua.StatusCode{ua.StatusOK}}
	}
	return s.handleSubscriptions(request, session)
}

func (s *Server) handleSubscriptions(request ua.Request, session uint32) ua.Response {
	switch r := request.(type) {
	case *ua.CreateSubscriptionRequest:
		s.lastID++
		s.subscriptions[s.lastID] = &subscription{session: session, kept: map[uint32]*ua.NotificationMessage{}}
		interval := float64(keepAlive.Milliseconds())
		if s.faults.IntervalMin > 0 {
			interval = max(r.RequestedPublishingInterval, float64(s.faults.IntervalMin.Milliseconds()))
		}
		return &ua.CreateSubscriptionResponse{SubscriptionID: s.lastID, RevisedPublishingInterval: interval}
	case *ua.DeleteSubscriptionsRequest:
		for _, number := range r.SubscriptionIDs {
			delete(s.subscriptions, number)
		}
		return &ua.DeleteSubscriptionsResponse{}
	case *ua.TransferSubscriptionsRequest:
		response := &ua.TransferSubscriptionsResponse{}
		for _, number := range r.SubscriptionIDs {
			if s.subscriptions[number] == nil {
				return Fault(ua.StatusBadSubscriptionIDInvalid)
			}
			s.subscriptions[number].session = session
			response.Results = append(response.Results, &ua.TransferResult{})
		}
		return response
	case *ua.CreateMonitoredItemsRequest:
		if sub := s.subscriptions[r.SubscriptionID]; sub != nil {
			return s.monitor(sub, r)
		}
	case *ua.RepublishRequest:
		if sub := s.subscriptions[r.SubscriptionID]; sub != nil && sub.kept[r.RetransmitSequenceNumber] == nil {
			return Fault(ua.StatusBadMessageNotAvailable)
		} else if sub != nil {
			return &ua.RepublishResponse{NotificationMessage: sub.kept[r.RetransmitSequenceNumber]}
		}
	case *ua.PublishRequest:
		numbers := slices.DeleteFunc(slices.Sorted(maps.Keys(s.subscriptions)), func(number uint32) bool {
			return s.subscriptions[number].session != session
		})
		if len(numbers) == 0 {
			return Fault(ua.StatusBadNoSubscription)
		}
		s.turn++
		number := numbers[s.turn%len(numbers)]
		return s.publish(number, s.subscriptions[number], r)
	}
	return Fault(ua.StatusBadSubscriptionIDInvalid)
}

func dataValue(value any) *ua.DataValue {
	if code, ok := value.(ua.StatusCode); ok {
		return &ua.DataValue{EncodingMask: ua.DataValueStatusCode, Status: code}
	}
	return &ua.DataValue{EncodingMask: ua.DataValueValue, Value: ua.MustVariant(value)}
}

func (s *Server) read(what *ua.ReadValueID) *ua.DataValue {
	switch v := s.values[what.NodeID.StringID()]; {
	case what.NodeID.IntID() == id.Server_NamespaceArray:
		return dataValue([]string{"http://opcfoundation.org/UA/", Namespace})
	case what.NodeID.IntID() == id.Server_ServerStatus_StartTime:
		return dataValue(s.started)
	case v == nil || what.NodeID.Namespace() != 1:
		return dataValue(ua.StatusBadNodeIDUnknown)
	case what.AttributeID == ua.AttributeIDDataType && v.Value == nil:
		return v
	case what.AttributeID == ua.AttributeIDDataType && v.Value.Type() == ua.TypeIDExtensionObject:
		return dataValue(v.Value.ExtensionObject().TypeID.NodeID) // the variable of that name has the definition
	case what.AttributeID == ua.AttributeIDDataType:
		return dataValue(ua.NewNumericNodeID(0, uint32(v.Value.Type())))
	default:
		return v
	}
}

func (s *Server) monitor(sub *subscription, r *ua.CreateMonitoredItemsRequest) ua.Response {
	response := &ua.CreateMonitoredItemsResponse{}
	for _, create := range r.ItemsToCreate {
		v, p := s.read(create.ItemToMonitor), create.RequestedParameters
		result := &ua.MonitoredItemCreateResult{RevisedQueueSize: p.QueueSize}
		if s.faults.QueueMax > 0 {
			result.RevisedQueueSize = s.faults.QueueMax
		}
		if response.Results = append(response.Results, result); v.Status == ua.StatusBadNodeIDUnknown {
			result.StatusCode = v.Status
			continue
		}
		if s.isFull(sub) {
			result.StatusCode = ua.StatusBadTooManyMonitoredItems
			continue
		}
		sub.items = append(sub.items, &item{
			create.ItemToMonitor.NodeID.StringID(), p.ClientHandle, result.RevisedQueueSize, []ua.DataValue{*v},
		})
	}
	return response
}

func (s *Server) isFull(sub *subscription) bool {
	all := 0
	for _, other := range s.subscriptions {
		all += len(other.items)
	}
	f := s.faults
	return f.ItemsMax > 0 && len(sub.items) >= f.ItemsMax || f.SessionItemsMax > 0 && all >= f.SessionItemsMax
}

func (s *Server) publish(number uint32, sub *subscription, r *ua.PublishRequest) ua.Response {
	if sub.silent {
		return silence{Fault(ua.StatusOK).(*ua.ServiceFault)}
	}
	for _, ack := range r.SubscriptionAcknowledgements {
		if acked := s.subscriptions[ack.SubscriptionID]; acked != nil {
			delete(acked.kept, ack.SequenceNumber)
		}
	}
	m := &ua.NotificationMessage{SequenceNumber: sub.sequence + 1, PublishTime: s.now()}
	changes := &ua.DataChangeNotification{}
	for _, it := range sub.items {
		for _, v := range it.queue {
			changes.MonitoredItems = append(changes.MonitoredItems,
				&ua.MonitoredItemNotification{ClientHandle: it.handle, Value: &v})
		}
		it.queue = nil
	}
	if len(changes.MonitoredItems) > 0 {
		sub.sequence++
		m.NotificationData, sub.kept[sub.sequence] = []*ua.ExtensionObject{ua.NewExtensionObject(changes)}, m
	}
	return &ua.PublishResponse{
		SubscriptionID: number, NotificationMessage: m, AvailableSequenceNumbers: slices.Sorted(maps.Keys(sub.kept)),
	}
}
