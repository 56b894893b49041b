// Package filekind recognises common file formats by their first bytes, so that a command that is given the wrong file
// can say what the file is, instead of calling it corrupt.
package filekind

import (
	"bytes"
	"slices"
)

// HeadBytes is how much of a file [Detect] needs to recognise every format.
const HeadBytes = 512

// Class groups the formats for which a command gives the same advice.
type Class int

// The classes of formats.
const (
	Unknown     Class = iota
	Backup            // written by "cartwheel backup"
	Compressed        // one compressed file
	Archive           // several files in one
	Spreadsheet       // a workbook
	Data              // a database, or a format for structured data
	Document          // a file for people to read
)

// Kind is a file format.
type Kind struct {
	Class Class
	Name  string // completes the sentence "the file is ..."
}

// signatures lists the magic bytes of the known formats. Each signature is long enough that no CSV
// header starts with it. The first match wins.
var signatures = []struct {
	offset int
	magic  string
	kind   Kind
}{
	{257, "ustar\x00", Kind{Archive, "a tar archive"}},
	{257, "ustar  \x00", Kind{Archive, "a tar archive"}},
	{0, "cartwheel backup 1\n", Kind{Backup, "a Cartwheel backup"}},
	{0, "cartwheel backup 2\n", Kind{Backup, "a Cartwheel backup"}},
	{0, "\x1f\x8b", Kind{Compressed, "compressed with gzip"}},
	{0, "\x28\xb5\x2f\xfd", Kind{Compressed, "compressed with zstd"}},
	{0, "\x50\x2a\x4d\x18", Kind{Compressed, "compressed with zstd"}},
	{4, "1AY&SY", Kind{Compressed, "compressed with bzip2"}},
	{0, "\xfd7zXZ\x00", Kind{Compressed, "compressed with xz"}},
	{0, "\x04\x22\x4d\x18", Kind{Compressed, "compressed with lz4"}},
	{0, "\xff\x06\x00\x00sNaPpY", Kind{Compressed, "compressed with Snappy"}},
	{0, "7z\xbc\xaf\x27\x1c", Kind{Archive, "a 7z archive"}},
	{0, "Rar!\x1a\x07", Kind{Archive, "a RAR archive"}},
	{0, "PK\x05\x06", Kind{Archive, "an empty zip archive"}},
	{0, "\xd0\xcf\x11\xe0", Kind{Spreadsheet, "an old or encrypted Office file, such as an xls spreadsheet"}},
	{0, "PAR1\x15", Kind{Data, "a Parquet file"}},
	{0, "Obj\x01", Kind{Data, "an Avro file"}},
	{0, "ARROW1\x00", Kind{Data, "an Arrow file"}},
	{0, "\x89HDF\r\n", Kind{Data, "an HDF5 file"}},
	{0, "SQLite format 3\x00", Kind{Data, "an SQLite database"}},
	{0, "PGDMP\x01", Kind{Data, "a PostgreSQL dump"}},
	{0, "--\n-- PostgreSQL database dump", Kind{Data, "a PostgreSQL dump"}},
	{0, "-- MySQL dump", Kind{Data, "a MySQL dump"}},
	{0, "PRAGMA foreign_keys=", Kind{Data, "an SQLite dump"}},
	{0, "REDIS00", Kind{Data, "a Redis snapshot"}},
	{0, "\x6d\xe2\x99\x81", Kind{Data, "a MongoDB archive"}},
	{0, "%PDF-", Kind{Document, "a PDF document"}},
	{0, "\x89PNG", Kind{Document, "a PNG image"}},
	{0, "\xff\xd8\xff", Kind{Document, "a JPEG image"}},
}

// Detect returns the format of a file that starts with head. It returns the zero Kind for JSON,
// CSV, other plain text and unknown formats.
func Detect(head []byte) Kind {
	for _, s := range signatures {
		if len(head) > s.offset && bytes.HasPrefix(head[s.offset:], []byte(s.magic)) {
			return s.kind
		}
	}
	if bytes.HasPrefix(head, []byte("PK\x03\x04")) {
		return zipKind(head)
	}
	return markupKind(head)
}

// zipKind distinguishes spreadsheets, which are zip archives, from other zip archives by the names
// of their first entries.
func zipKind(head []byte) Kind {
	has := func(name string) bool { return bytes.Contains(head, []byte(name)) }
	switch {
	case has("opendocument.spreadsheet"):
		return Kind{Spreadsheet, "an ods spreadsheet"}
	case slices.ContainsFunc([]string{"xl/workbook", "xl/worksheets/", "xl/_rels/"}, has):
		return Kind{Spreadsheet, "an xlsx spreadsheet"}
	case slices.ContainsFunc([]string{"[Content_Types].xml", "_rels/.rels", "docProps/"}, has):
		return Kind{Spreadsheet, "an Office file, such as an xlsx spreadsheet"}
	}
	return Kind{Archive, "a zip archive"}
}

// markupKind recognises HTML and XML. A leading "<" is not enough, because some CSV files have
// headers such as <TICKER>,<DATE>.
func markupKind(head []byte) Kind {
	text := bytes.TrimLeft(head[:min(len(head), HeadBytes)], "\uFEFF \t\r\n")
	if !bytes.HasPrefix(text, []byte("<")) {
		return Kind{}
	}
	text = bytes.ToLower(text)
	has := func(part string) bool { return bytes.Contains(text, []byte(part)) }
	switch {
	case has("<!doctype html"), has("<html"):
		return Kind{Document, "an HTML page"}
	case has("<?xml"), has(" xmlns"), has("</"), has("/>"):
		return Kind{Data, "an XML document"}
	}
	return Kind{}
}
