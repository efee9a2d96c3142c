//go:build !linux

package client

import (
	"net"
	"syscall"
	"time"
)

// Elsewhere a dead connection is noticed at a request's deadline.
func limitReceive(_, _ string, _ syscall.RawConn) error { return nil }
func tune(*net.TCPConn, time.Duration)                  {}
func setUserTimeout(*net.TCPConn, time.Duration)        {}
func unconfirmed(*net.TCPConn) int                      { return 0 }
