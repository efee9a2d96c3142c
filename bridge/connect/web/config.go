package web

import "sluice/bridge/connect"

// Options configures a sink. It is the section http of a connector.
type Options struct {
	// URL to which records are sent.
	URL string `yaml:"url"`
	// Headers of each request.
	Headers map[string]string `yaml:"headers"`
	// File that contains a token for `Authorization: Bearer`.
	TokenFile string `yaml:"tokenFile"`
}

// IsSet implements connect.SinkConfig.
func (o Options) IsSet() bool { return o.URL != "" }

// NewSink implements connect.SinkConfig.
func (o Options) NewSink(string) (connect.Sink, error) { return New(o) }
