// Package identity keeps a gateway's key and certificate: it joins a cluster with a token, and renews the certificate.
//
// Keys are created here and never leave the host. Every step is one atomic write, after which a new start resumes.
// core/enrol/DESIGN.md has the design.
package identity

import (
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"

	"sluice/core/enrol"
	"sluice/core/vfs"
)

const (
	// stepsMax allows for a resumed renewal and a whole one.
	stepsMax = 6
	// rsaBits is the size that all RSA devices support. They see the first key, and many support nothing else.
	rsaBits = 2048
)

// Identity is a gateway's files, and its way to the cluster.
type Identity struct {
	FS      vfs.FS
	File    string // has the key and the certificate chain
	CAFile  string
	Brokers []string
	Dial    func(ctx context.Context, network, addr string) (net.Conn, error) // nil dials TCP
	NewKey  func() (crypto.Signer, error)                                     // nil creates RSA keys
}

// RefusedError is a decision of the cluster that only an administrator can change.
type RefusedError struct {
	Pending bool // an approval would
	Reason  string
}

func (e RefusedError) Error() string { return e.Reason }

// Join obtains a certificate with a token, unless the gateway has a valid one. name may be empty; see [enrol.Request].
func (id *Identity) Join(ctx context.Context, token enrol.Token, name, hostName string) (enrol.Response, error) {
	if err := id.FS.MkdirAll(filepath.Dir(id.File)); err != nil {
		return enrol.Response{}, err
	}
	return id.sync(ctx, enrol.Request{Secret: token.Secret, Name: name, HostName: hostName}, token.Pins)
}

// Renew asks the cluster whether the certificate is due, and replaces it if so. machine identifies this host.
func (id *Identity) Renew(ctx context.Context, machine string) (enrol.Response, error) {
	text, err := vfs.ReadFile(id.FS, id.CAFile)
	if err != nil {
		return enrol.Response{}, err
	}
	trusted := map[string]bool{}
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		trusted[string(block.Bytes)] = true
	}
	return id.sync(ctx, enrol.Request{Machine: machine}, func(c *x509.Certificate) bool { return trusted[string(c.Raw)] })
}

// Certificate returns the certificate in use, or nil if there is none.
func (id *Identity) Certificate() (*x509.Certificate, error) {
	pair, err := id.read(id.File)
	return pair.Leaf, err
}

func (id *Identity) nextFile() string { return id.File + ".next" }

// sync takes steps until the certificate in use is current.
func (id *Identity) sync(
	ctx context.Context, request enrol.Request, trusts func(*x509.Certificate) bool,
) (r enrol.Response, err error) {
	lock, err := id.FS.Lock(id.File + ".lock")
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	for range stepsMax {
		if r, err = id.step(ctx, request, trusts); err != nil {
			return r, err
		}
		switch r.Outcome {
		case enrol.Current:
			return r, nil
		case enrol.Pending, enrol.Rejected:
			return r, RefusedError{r.Outcome == enrol.Pending, r.Reason}
		}
	}
	return r, fmt.Errorf("the cluster has not accepted its own certificate (%s): check the clocks of the nodes", r.Outcome)
}

// step sends one request for the state that the files are in, and stores the result.
func (id *Identity) step(
	ctx context.Context, request enrol.Request, trusts func(*x509.Certificate) bool,
) (r enrol.Response, err error) {
	shown, err := id.read(id.File)
	if err != nil {
		return r, err
	}
	next, err := id.read(id.nextFile())
	if err != nil {
		return r, err
	}
	if next.PrivateKey != nil { // the cluster will rely on it, and its writer may have ended before this sync
		if err := id.FS.SyncDir(filepath.Dir(id.File)); err != nil {
			return r, err
		}
	}
	if next.Leaf != nil {
		shown = next
	} else if next.PrivateKey != nil {
		request.CSR, err = x509.CreateCertificateRequest(rand.Reader, new(x509.CertificateRequest), next.PrivateKey)
		if err != nil {
			return r, fmt.Errorf("create a signing request: %w", err)
		}
	}
	devices, err := id.forDevices()
	if err != nil {
		return r, err
	}
	if request.DeviceCSR, err = deviceRequest(devices, shown.Leaf); err != nil {
		return r, err
	}
	if request.Name == "" && shown.Leaf != nil {
		request.Name = shown.Leaf.Subject.CommonName
	}
	r, root, err := id.exchange(ctx, request, &shown, trusts)
	if err != nil || r.Outcome == enrol.Rejected {
		return r, err
	}
	if request.Secret != "" && r.Outcome == enrol.Current { // not before: a failed join keeps the previous cluster
		if err := vfs.WriteFile(id.FS, id.CAFile, encodeChain(root.Raw)); err != nil {
			return r, err
		}
	}
	if r.Outcome == enrol.Current && request.DeviceCSR != nil {
		if err := id.renewForDevices(devices, shown, r.DeviceChain); err != nil {
			return r, err
		}
	}
	switch {
	case next.Leaf != nil: // the cluster has seen it, and the previous one is no better
		if err := id.FS.Rename(id.nextFile(), id.File); err != nil {
			return r, err
		}
		return r, id.FS.SyncDir(filepath.Dir(id.File))
	case r.Outcome == enrol.NeedKey:
		key, err := id.newKey()
		if err != nil {
			return r, fmt.Errorf("generate a key: %w", err)
		}
		return r, id.write(id.nextFile(), key, nil)
	case r.Outcome == enrol.Issued:
		return r, id.write(id.nextFile(), next.PrivateKey, r.Chain)
	}
	return r, nil
}

func (id *Identity) newKey() (crypto.Signer, error) {
	if id.NewKey != nil {
		return id.NewKey()
	}
	return rsa.GenerateKey(rand.Reader, rsaBits)
}

func (id *Identity) write(file string, key crypto.PrivateKey, chain [][]byte) error {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return fmt.Errorf("encode the key: %w", err)
	}
	text := append(encodeChain(chain...), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})...)
	if _, err := parse(text); err != nil {
		return fmt.Errorf("the cluster returned an unusable certificate: %w", err)
	}
	return vfs.WriteFile(id.FS, file, text)
}

func encodeChain(chain ...[]byte) (text []byte) {
	for _, der := range chain {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
	}
	return text
}

// read returns the zero value for a missing file, and for a corrupt one other than File, which is then written again.
func (id *Identity) read(file string) (tls.Certificate, error) {
	text, err := vfs.ReadFile(id.FS, file)
	if errors.Is(err, fs.ErrNotExist) {
		return tls.Certificate{}, nil
	} else if err != nil {
		return tls.Certificate{}, err
	}
	pair, err := parse(text)
	if err != nil && file == id.File {
		return pair, fmt.Errorf("read %s: %w: delete the file, and run `sluice-edge join` with a new token", file, err)
	}
	return pair, nil
}

// parse reads a certificate chain followed by its key, or a key alone.
func parse(text []byte) (tls.Certificate, error) {
	if block, _ := pem.Decode(text); block != nil && block.Type == "PRIVATE KEY" {
		key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
		return tls.Certificate{PrivateKey: key}, err
	}
	return tls.X509KeyPair(text, text)
}
