package certs

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"time"
)

// Found is a certificate that [Inspect] has met.
type Found struct {
	Path        string
	Certificate *x509.Certificate // nil if the file cannot be read
	Paired      bool              // its key and its authority were checked too
	Err         error             // why it is of no use
}

// Inspect judges the certificates at a path: a file, the directory of a holder, or a tree.
func Inspect(path string, now time.Time) (found []Found, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.IsDir() {
		return inspectFile(path, now), nil
	}
	found = inspectHolder(path, now)
	if authorities := filepath.Join(path, AuthorityFile); exists(authorities) {
		found = append(found, inspectFile(authorities, now)...)
	}
	if len(found) > 0 {
		return found, nil
	}
	entries, err := os.ReadDir(path)
	for _, e := range entries {
		found = append(found, inspectHolder(filepath.Join(path, e.Name()), now)...)
	}
	if authorities := filepath.Join(path, AuthorityDir, AuthorityFile); exists(authorities) {
		found = append(found, inspectFile(authorities, now)...)
	}
	if err == nil && len(found) == 0 {
		err = fmt.Errorf("%s contains no node.crt, tls.crt, client.crt or ca.crt", path)
	}
	return found, err
}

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

func inspectHolder(dir string, now time.Time) []Found {
	role, ok := roleIn(dir)
	if !ok {
		return nil
	}
	path, _ := paths(dir, role)
	found := inspectFile(path, now)
	b, err := ReadBundle(dir, role)
	if err == nil {
		_, err = b.vouchedUntil(now, x509.ExtKeyUsageClientAuth)
	}
	if err == nil && role == RoleNode {
		_, err = b.vouchedUntil(now, x509.ExtKeyUsageServerAuth)
	}
	found[0].Paired, found[0].Err = true, cmp.Or(found[0].Err, err)
	return found
}

// roleIn returns the kind of holder whose directory dir is.
func roleIn(dir string) (Role, bool) {
	for _, role := range []Role{RoleNode, RoleClient} {
		if certificate, key := paths(dir, role); exists(certificate) || exists(key) {
			return role, true
		}
	}
	return "", false
}
