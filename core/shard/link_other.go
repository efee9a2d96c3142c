//go:build !linux

package shard

import "net"

func deliveryOf(*net.TCPConn) (delivery, bool) { return delivery{}, false }
