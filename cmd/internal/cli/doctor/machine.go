package doctor

import (
	"context"
	"net"

	"sluice/cmd/internal/coreconf"
	"sluice/cmd/internal/doctor"
	"sluice/cmd/internal/gateway"
	"sluice/core/vfs"
)

// defaultFilesNeeded is the limit of open files that a node needs if limits.connections is not set: enough for some
// thousand clients and as many segments.
const defaultFilesNeeded = 8192

// nodeMachine describes what a core node needs of this machine.
func nodeMachine(ctx context.Context, config coreconf.Core) *doctor.Machine {
	m := &doctor.Machine{FS: vfs.OS, Data: config.Data, ReserveBytes: config.ReserveBytes, Files: defaultFilesNeeded}
	if n := config.Limits.Connections; n > 0 {
		m.Files = uint64(n) * 5 / 3 // a node uses three fifths of its files for clients
	}
	for _, l := range config.AllListeners() {
		name := "kafka"
		if l.Name != config.FirstListener().Name {
			name = "listeners: " + l.Name
		}
		m.Listen = append(m.Listen, doctor.Address{Setting: name, Addr: l.Listen})
		if l.TLS.Cert != "" {
			m.Certificates = append(m.Certificates, doctor.Certificate{Setting: name, Cert: l.TLS.Cert, Key: l.TLS.Key, Names: namesFor(l.Advertise, l.Listen)})
		}
	}
	m.Listen = append(m.Listen, doctor.Address{Setting: "node", Addr: config.Node})
	var httpNames []string
	// --http or a profile may name a node on another machine.
	if host, _, _ := net.SplitHostPort(config.HTTP); config.HTTP != "" && (host == "" || doctor.Here(ctx, host)) {
		m.Listen = append(m.Listen, doctor.Address{Setting: "http", Addr: config.HTTP})
		httpNames = namesFor("", config.HTTP)
	}
	if n := config.TLS.Node; n.Cert != "" {
		m.Certificates = append(m.Certificates, doctor.Certificate{Setting: "tls.node", Cert: n.Cert, Key: n.Key, Names: namesFor(config.AdvertiseNode, config.Node), ByIP: true})
	}
	if h := config.TLS.HTTP; h.Cert != "" {
		m.Certificates = append(m.Certificates,
			doctor.Certificate{Setting: "tls.http", Cert: h.Cert, Key: h.Key, Names: httpNames})
	}
	if r := config.SchemaRegistry; r.Listen != "" {
		m.Listen = append(m.Listen, doctor.Address{Setting: "schemaRegistry.listen", Addr: r.Listen})
		if r.TLS.Cert != "" {
			m.Certificates = append(m.Certificates, doctor.Certificate{
				Setting: "schemaRegistry.tls", Cert: r.TLS.Cert, Key: r.TLS.Key, Names: namesFor("", r.Listen),
			})
		}
	}
	return m
}

// namesFor returns the host by which others reach a listener, or nil if only the running node can determine it.
func namesFor(advertised, listens string) []string {
	if advertised == "" {
		advertised = listens
	}
	host, _, err := net.SplitHostPort(advertised)
	if ip := net.ParseIP(host); err != nil || host == "" || ip != nil && ip.IsUnspecified() {
		return nil
	}
	return []string{host}
}

// gatewayMachine describes what a gateway needs of this machine.
func gatewayMachine(config gateway.Config) *doctor.Machine {
	const otherFiles = 1024 // the buffer, the sessions and the uplink
	m := &doctor.Machine{FS: vfs.OS, Data: config.DataDir, ReserveBytes: max(config.Buffer.ReserveBytes, 1),
		Files: uint64(config.MQTT.MaxConnections) + otherFiles, Dial: config.Uplink.Proxy.Over(nil)}
	if config.Replicated {
		m.Standby = "http.listen"
	}
	for _, a := range []doctor.Address{
		{Setting: "mqtt.listen", Addr: config.MQTT.Listen}, {Setting: "mqtt.tls.listen", Addr: config.MQTT.TLS.Listen},
		{Setting: "mqtt.webSocket.listen", Addr: config.MQTT.WebSocket.Listen}, {Setting: "http.listen", Addr: config.HTTP.Listen},
		{Setting: "mqtt.webSocket.tlsListen", Addr: config.MQTT.WebSocket.TLSListen}, {Setting: "http.tlsListen", Addr: config.HTTP.TLSListen},
	} {
		if a.Addr != "" {
			m.Listen = append(m.Listen, a)
		}
	}
	for _, c := range []doctor.Certificate{ // the names that devices use are not known
		{Setting: "mqtt.tls", Cert: config.MQTT.TLS.Cert, Key: config.MQTT.TLS.Key}, {Setting: "uplink.tls", Cert: config.Uplink.TLS.Cert, Key: config.Uplink.TLS.Key},
	} {
		if c.Cert != "" {
			m.Certificates = append(m.Certificates, c)
		}
	}
	return m
}
