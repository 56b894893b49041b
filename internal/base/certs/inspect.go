package certs

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// Found is the result of [Inspect] for one certificate.
type Found struct {
	Path        string
	Certificate *x509.Certificate // nil if the file cannot be read
	Paired      bool              // whether the private key and the chain were checked too
	Err         error             // why the certificate is unusable, or nil
}

// Inspect finds and checks the certificates at a path. The path may be a PEM file, the directory of
// a node or client, or a directory that [Init] created.
func Inspect(path string, now time.Time) (found []Found, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return inspectFile(path, now), nil
	}
	found = inspectHolder(path, now)
	if authorities := filepath.Join(path, AuthorityFile); pathExists(authorities) {
		found = append(found, inspectFile(authorities, now)...)
	}
	if len(found) > 0 {
		return found, nil
	}
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		found = append(found, inspectHolder(filepath.Join(path, e.Name()), now)...)
	}
	if authorities := filepath.Join(path, AuthorityDir, AuthorityFile); pathExists(authorities) {
		found = append(found, inspectFile(authorities, now)...)
	}
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("%s contains no node.crt, tls.crt, client.crt or ca.crt", path)
	}
	return found, err
}

// inspectFile checks the validity period of each certificate in a PEM file.
func inspectFile(path string, now time.Time) (found []Found) {
	list, err := ReadCertificates(path)
	if err != nil {
		return []Found{{Path: path, Err: err}}
	}
	for _, c := range list {
		found = append(found, Found{Path: path, Certificate: c, Err: checkDates(c, now)})
	}
	return found
}

// inspectHolder checks the certificate, the key and the chain in the directory of a node or client.
// It returns nil for any other directory.
func inspectHolder(dir string, now time.Time) []Found {
	role, ok := detectRole(dir)
	if !ok {
		return nil
	}
	path, _ := keyPairPaths(dir, role)
	found := inspectFile(path, now)
	b, err := ReadBundle(dir, role)
	if err == nil {
		_, err = b.verifyChain(now, x509.ExtKeyUsageClientAuth)
	}
	if err == nil && role == RoleNode {
		_, err = b.verifyChain(now, x509.ExtKeyUsageServerAuth)
	}
	found[0].Paired, found[0].Err = true, cmp.Or(found[0].Err, err)
	return found
}

// detectRole reports whether dir contains the files of a node or of a client. It returns false if
// dir contains neither.
func detectRole(dir string) (Role, bool) {
	for _, role := range []Role{RoleNode, RoleClient} {
		if certificate, key := keyPairPaths(dir, role); pathExists(certificate) || pathExists(key) {
			return role, true
		}
	}
	return "", false
}
