package certs

import (
	"bytes"
	"crypto"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// maxPEMFileBytes limits the size of a PEM file. It is several times the size of a bundle of all
// public CAs.
const maxPEMFileBytes = 1 << 20

// Arithmetic on an RSA key takes more than linear time, so the size of keys is limited as well.
const (
	maxKeyBytes = 8 << 10 // size of an encoded private key; an 8192-bit key needs less than 5 KiB
	maxRSABits  = 16384   // size of the public key in a certificate
)

// maxTokensFileBytes equals the limit that package auth sets for a tokens file.
const maxTokensFileBytes = 4 << 20

// readFile returns the content of a regular file. It rejects any other kind of file, and a file of
// more than limit bytes.
func readFile(path string, limit int64) ([]byte, error) {
	// Opening a named pipe would block.
	if info, err := os.Stat(path); err == nil && (!info.Mode().IsRegular() || info.Size() > limit) {
		return nil, fmt.Errorf("%s must be a regular file of at most %d MiB", path, limit>>20)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, limit))
}

// Tidy returns the text of a PEM or token file without the artifacts that text editors add. It
// decodes UTF-16 that has a byte order mark, ends each line with LF, and removes empty lines and the
// padding of the other lines.
func Tidy(data []byte) (clean []byte) {
	text, _, _ := transform.Bytes(unicode.BOMOverride(transform.Nop), data) // Decoders replace invalid input instead of failing.
	for line := range bytes.FieldsFuncSeq(text, func(r rune) bool { return r == '\r' || r == '\n' }) {
		clean = append(append(clean, bytes.Trim(line, linePadding)...), '\n')
	}
	return clean
}

// linePadding includes the invisible characters that come from web pages, and the byte order marks of joined files.
const linePadding = " \t\u00a0\u200b\ufeff"

// CheckPEM returns an error if the content of a PEM file has a truncated or corrupt block, or an
// oversized key. encoding/pem silently skips a corrupt block, so without this check a partial list
// of CAs would look complete. The path is used only in the error.
func CheckPEM(path string, data []byte) error {
	blockCount := 0
	block, rest := pem.Decode(data)
	for ; block != nil; block, rest = pem.Decode(rest) {
		blockCount++
		if err := checkKeySize(path, block); err != nil {
			return err
		}
	}
	if blockCount != bytes.Count(data, []byte("-----BEGIN")) || bytes.HasPrefix(bytes.TrimSpace(rest), []byte("-")) {
		return fmt.Errorf("%s is truncated or corrupt", path)
	}
	return nil
}

// checkKeySize rejects a PEM block with an oversized private key, or with a certificate whose RSA
// key is oversized. The path is used only in the error.
func checkKeySize(path string, block *pem.Block) error {
	if strings.HasSuffix(block.Type, "PRIVATE KEY") && len(block.Bytes) > maxKeyBytes {
		return fmt.Errorf("%s contains a private key larger than %d KiB; use ECDSA P-256, or RSA with 2048 to 8192 bits", path, maxKeyBytes>>10)
	}
	if len(block.Bytes) <= maxRSABits/8 {
		return nil
	}
	if c, err := x509.ParseCertificate(block.Bytes); err == nil {
		if key, ok := c.PublicKey.(*rsa.PublicKey); ok && key.N.BitLen() > maxRSABits {
			return fmt.Errorf("%s contains a certificate with an RSA key of more than %d bits; remove that certificate", path, maxRSABits)
		}
	}
	return nil
}

// readBlocks reads a PEM file and returns the blocks whose type ends in kind. It fails if there are
// no such blocks, or if [CheckPEM] rejects the file.
func readBlocks(path, kind string) ([]*pem.Block, error) {
	data, err := readFile(path, maxPEMFileBytes)
	if err != nil {
		return nil, err
	}
	data = Tidy(data)
	if err := CheckPEM(path, data); err != nil {
		return nil, err
	}
	var wanted []*pem.Block
	whole, other := 0, ""
	for block, rest := pem.Decode(data); block != nil; block, rest = pem.Decode(rest) {
		whole++
		if other = block.Type; strings.HasSuffix(block.Type, kind) {
			wanted = append(wanted, block)
		}
	}
	switch {
	case len(bytes.TrimSpace(data)) == 0:
		return nil, fmt.Errorf("%s is empty", path)
	case whole == 0:
		return nil, fmt.Errorf("%s is not in PEM format: the line -----BEGIN %s----- is missing", path, kind)
	case len(wanted) == 0:
		return nil, fmt.Errorf("%s contains a %.40s but no %s", path, strings.ToLower(other), strings.ToLower(kind))
	}
	return wanted, nil
}

// ReadCertificates returns the certificates of a PEM file. It fails if there are none.
func ReadCertificates(path string) ([]*x509.Certificate, error) {
	blocks, err := readBlocks(path, "CERTIFICATE")
	if err != nil {
		return nil, err
	}
	list := make([]*x509.Certificate, len(blocks))
	for i, block := range blocks {
		if list[i], err = x509.ParseCertificate(block.Bytes); err != nil {
			return nil, fmt.Errorf("%s is corrupt: %w", path, err)
		}
	}
	return list, nil
}

// readKey reads the first private key of a PEM file, in PKCS #1, SEC 1 or PKCS #8 form.
func readKey(path string) (crypto.Signer, error) {
	blocks, err := readBlocks(path, "PRIVATE KEY")
	if err != nil {
		return nil, err
	}
	var key any
	switch block := blocks[0]; {
	case block.Type == "ENCRYPTED PRIVATE KEY" || block.Headers["DEK-Info"] != "":
		err = errors.New(`the key is encrypted; remove its passphrase with "openssl pkey"`)
	case block.Type == "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(block.Bytes)
	case block.Type == "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(block.Bytes)
	default:
		key, err = x509.ParsePKCS8PrivateKey(block.Bytes)
	}
	if err != nil {
		return nil, fmt.Errorf("%s cannot be used: %w", path, err)
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("%s contains a type of key that cannot be used for signing", path)
	}
	return signer, nil
}

// PEM encodes certificates as the content of a PEM file.
func PEM(list ...*x509.Certificate) []byte {
	var data []byte
	for _, c := range list {
		data = append(data, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Raw})...)
	}
	return data
}

// writeKey atomically saves a private key as a PKCS #8 PEM file with the mode secretFileMode.
func writeKey(path string, key crypto.Signer) error {
	update, err := keyUpdate(path, key)
	if err != nil {
		return err
	}
	return writeFileAtomic(path, update.data, update.mode)
}

func keyUpdate(path string, key crypto.Signer) (fileUpdate, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return fileUpdate{}, err
	}
	return fileUpdate{path, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), secretFileMode}, nil
}
