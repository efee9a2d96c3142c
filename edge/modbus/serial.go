package modbus

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"
)

var speeds = map[int]uint32{
	300: unix.B300, 600: unix.B600, 1200: unix.B1200, 2400: unix.B2400, 4800: unix.B4800, 9600: unix.B9600,
	19200: unix.B19200, 38400: unix.B38400, 57600: unix.B57600, 115200: unix.B115200, 230400: unix.B230400,
	460800: unix.B460800, 921600: unix.B921600,
}

// openSerial opens a serial port in raw mode with 8 data bits. The file is non-blocking, so it supports deadlines.
func openSerial(path string, l *Line) (*os.File, error) {
	fd, err := unix.Open(path, unix.O_RDWR|unix.O_NOCTTY|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if errors.Is(err, fs.ErrPermission) {
		return nil, fmt.Errorf("open %s: %w: add the user to the group that owns the serial port, usually dialout",
			path, err)
	} else if errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("open %s: %w: check the adapter; a systemd service needs PrivateDevices=no", path, err)
	} else if err != nil {
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	if err := configureSerial(fd, l); err != nil {
		_ = unix.Close(fd)
		return nil, fmt.Errorf("open %s: %w", path, err)
	}
	return os.NewFile(uintptr(fd), path), nil
}

func configureSerial(fd int, l *Line) error {
	// Two masters on one port would read each other's responses.
	if errors.Is(unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB), unix.EWOULDBLOCK) {
		return errors.New("another program, such as a running gateway, is using the serial port")
	}
	t := unix.Termios{Cflag: unix.CS8 | unix.CREAD | unix.CLOCAL | speeds[cmp.Or(l.Baud, baudDefault)]}
	t.Cc[unix.VMIN] = 1
	if l.Parity != "none" {
		t.Cflag |= unix.PARENB
	}
	if l.Parity == "odd" {
		t.Cflag |= unix.PARODD
	}
	if l.StopBits == 2 {
		t.Cflag |= unix.CSTOPB
	}
	err := unix.IoctlSetTermios(fd, unix.TCSETS, &t)
	if errors.Is(err, unix.ENOTTY) {
		return errors.New("not a serial port")
	}
	return err
}
