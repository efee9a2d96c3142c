package mqttclient

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/mochi-mqtt/server/v2/packets"

	"sluice/core/secret"
	"sluice/core/tlsfile"
)

const (
	// ResponseTimeout limits dialling, the wait for CONNACK or PINGRESP, and each write. Mobile links take seconds.
	ResponseTimeout = 20 * time.Second
	// DisconnectTimeout limits the last write, so that a dead link does not delay the gateway's stop.
	DisconnectTimeout = time.Second
	// writeBytes is how much must be written within one timeout, so that a large message can cross a slow link.
	writeBytes = 16 << 10
)

// Client opens connections to one broker.
type Client struct {
	settings Settings
	tls      *tlsfile.Source // nil without TLS
}

// Open reads the files of valid settings.
func Open(s Settings, logger *slog.Logger) (*Client, error) {
	s.KeepAlive = cmp.Or(s.KeepAlive, keepAliveDefault).Truncate(time.Second)
	c := &Client{settings: s}
	_, err := c.password()
	if _, _, secure, _ := s.address(); secure && err == nil {
		c.tls, err = tlsfile.Open(s.TLS, logger)
	}
	return c, err
}

// password is read for each connection, so that a changed file needs no restart.
func (c *Client) password() (string, error) {
	if c.settings.PasswordFile == "" {
		return c.settings.Password, nil
	}
	return secret.ReadFile(c.settings.PasswordFile)
}

// Conn is an established connection. One goroutine may call Next while another calls Send.
type Conn struct {
	net.Conn
	Level     byte           // see Settings.Level
	Ack       packets.Packet // the broker's CONNACK
	KeepAlive time.Duration

	reader  *bufio.Reader
	silence time.Duration // how long a read may take
}

// Connect dials and performs the handshake. A persistent session never expires.
func (c *Client) Connect(ctx context.Context, persistent bool, receiveMax uint16) (*Conn, error) {
	password, err := c.password()
	if err != nil {
		return nil, err
	}
	nc, err := c.dial(ctx)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { _ = nc.Close() })()
	s := &c.settings
	conn := &Conn{Conn: nc, Level: s.Level(), KeepAlive: s.KeepAlive, silence: ResponseTimeout}
	conn.reader = bufio.NewReader(conn)
	if err := conn.handshake(packets.Packet{
		FixedHeader: packets.FixedHeader{Type: packets.Connect}, ProtocolVersion: conn.Level,
		Connect: packets.ConnectParams{
			ProtocolName: []byte("MQTT"), ClientIdentifier: s.ClientID, Keepalive: uint16(s.KeepAlive / time.Second),
			Clean: !persistent, Username: []byte(s.User), UsernameFlag: s.User != "",
			Password: []byte(password), PasswordFlag: password != "",
		},
		Properties: packets.Properties{
			ReceiveMaximum: receiveMax, SessionExpiryInterval: math.MaxUint32, SessionExpiryIntervalFlag: persistent,
		},
	}); err != nil {
		_ = nc.Close()
		return nil, Explain(err)
	}
	return conn, nil
}

func (c *Client) dial(ctx context.Context) (net.Conn, error) {
	host, port, _, _ := c.settings.address() // validated
	dialer, address := &net.Dialer{Timeout: ResponseTimeout}, net.JoinHostPort(host, port)
	if c.tls == nil {
		return dialer.DialContext(ctx, "tcp", address)
	}
	return (&tls.Dialer{NetDialer: dialer, Config: c.tls.Client(host)}).DialContext(ctx, "tcp", address)
}

func (c *Conn) handshake(connect packets.Packet) error {
	var request bytes.Buffer
	if err := connect.ConnectEncode(&request); err != nil {
		return err
	}
	if err := c.Send(request.Bytes(), ResponseTimeout); err != nil {
		return err
	}
	if first, err := c.reader.Peek(1); err == nil && first[0] != packets.Connack<<4 {
		return ErrNotMQTT
	}
	p, err := c.Next()
	if err != nil {
		return err
	}
	if len(p.Body) >= 2 && p.Body[1] != 0 { // a broker without MQTT 5 refuses in the older format
		return refusal(p.Body[1])
	}
	c.Ack = packets.Packet{FixedHeader: p.Header, ProtocolVersion: c.Level}
	if c.Ack.ConnackDecode(p.Body) != nil {
		return ErrNotMQTT
	}
	if seconds := c.Ack.Properties.ServerKeepAlive; seconds > 0 {
		c.KeepAlive = time.Duration(seconds) * time.Second
	}
	c.silence = c.KeepAlive + ResponseTimeout
	return nil
}

// refusal explains the return code of a CONNACK packet.
func refusal(code byte) error {
	reason := "see the broker's log"
	switch code {
	case 1, 0x84:
		reason = "it does not support this MQTT version; change the \"version\" setting (3.1.1 or 5)"
	case 2, 0x85:
		reason = "it does not accept the client id; set clientId"
	case 3, 0x88, 0x89:
		reason = "it is unavailable"
	case 4, 5, 0x86, 0x87:
		reason = "not authorized; check user and password"
	}
	return fmt.Errorf("the broker refused the connection (code %#02x): %s", code, reason)
}

// Endpoint is like Settings.Endpoint, for the address to which the broker's name was resolved.
func (c *Conn) Endpoint() string {
	host, port, _ := net.SplitHostPort(c.RemoteAddr().String())
	return endpoint(host, port)
}

// Read renews the deadline for each read, so neither a large message nor a wait for the buffer looks like silence.
func (c *Conn) Read(p []byte) (int, error) {
	if err := c.SetReadDeadline(time.Now().Add(c.silence)); err != nil {
		return 0, err
	}
	return c.Conn.Read(p)
}

// Next returns the broker's next packet. A DISCONNECT is an error.
func (c *Conn) Next() (Packet, error) {
	p, err := ReadPacket(c.reader)
	if err == nil && p.Header.Type == packets.Disconnect {
		err = fmt.Errorf("%w with reason code %#02x", ErrClosed, append(p.Body, 0)[0])
	}
	return p, err
}

// Send writes packets.
func (c *Conn) Send(data []byte, timeout time.Duration) error {
	for part := range slices.Chunk(data, writeBytes) {
		if err := c.SetWriteDeadline(time.Now().Add(timeout)); err != nil {
			return err
		}
		if _, err := c.Write(part); err != nil {
			return err
		}
		if len(part) == writeBytes { // the broker has nothing to respond to yet
			_ = c.SetReadDeadline(time.Now().Add(c.silence))
		}
	}
	return nil
}

// ErrClosed means that the broker, and not the link, has ended the connection.
var ErrClosed = errors.New("the broker closed the connection")

// Explain replaces network errors, whose text has a port that changes with each connection.
func Explain(err error) error {
	switch {
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, syscall.ECONNRESET),
		errors.Is(err, syscall.EPIPE):
		return fmt.Errorf("%w; if this repeats, check that no other client has the same client id, "+
			"and whether the port requires TLS", ErrClosed)
	case errors.Is(err, os.ErrDeadlineExceeded):
		return errors.New("the broker does not respond")
	}
	return err
}
