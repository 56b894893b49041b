// Package archive reads and writes the files of backups. Requests and answers of backup and restore have the same form, so
// objects are compressed once and have a checksum all the way.
//
// # Format 1
//
// Every later version reads it. Numbers with a size are big endian, the others are unsigned varints.
//
//	archive = "cartwheel backup 1\n" frame('H') frame('B')* frame('E')
//	frame   = kind[1] length[4] payload checksum[4]
//
//	'H'  the [Header] as JSON; readers ignore fields that they do not know
//	'B'  reap-number count zstd(entry*)        a [Block] of 1 to 1,024 entries
//	'E'  empty; nothing may follow
//
//	entry = length name length object          ring.Key.Name and vclock.Object.Append
//
// A checksum is the CRC-32C of kind, length and payload of this frame and of all before it. So a frame that is missing or
// out of place is noticed too. Blocks and entries may have any order. A block that unpacks to more than
// [OrdinaryBytes] must declare its size in its zstd frame header.
//
// A backup is one archive, or a directory. A directory has an archive for each partition, from 00000.cwb on, and
// manifest.cwb. The manifest has no blocks. Its header has the properties, and the last checksum of each file. It is
// written last; until then unfinished.cwb says which backup was begun.
//
// # Partial backups
//
// A partial backup has a [Gap] for each partition that could not be read completely. It is marked in one of two ways. A
// reader that knows only format 1 rejects both, so it cannot mistake a partial backup for a complete one.
//
//   - A manifest or a page has the gaps in its header, and begins with "cartwheel backup 2\n". Format 2 differs from
//     format 1 in nothing else.
//   - A stream or the file of a partition has begun before its gaps are known. It has the frame 'G', with the gaps as a
//     JSON array, directly before the frame 'E'.
//
// An archive without gaps is always in format 1.
//
// To put some objects into a file:
//
//	w, err := archive.NewWriter(file, archive.Header{Cluster: uuid, Time: now})
//	err = w.Add(name, object)
//	err = w.Close()
package archive
