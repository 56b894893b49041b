package main

// logPatches keep a write that waits for the disk from stopping the rest of the process.
var logPatches = []patch{
	{
		name: "log-write",
		reason: "Logs are written and replayed through a memory mapping. A page fault that waits for the disk stops the " +
			"whole process at the next garbage collection, and an I/O error or a full disk raises SIGBUS.",
		tests: []string{"TestLogMappingIsNeverTouched", "TestCommitWaitsForUnreadableLog", "TestFailedLogWriteFailsTheStore"},
		edits: []edit{
			// A commit collects its entries, and writes them with one system call. If that call fails, the
			// memtable has the whole transaction, as it does after a failed sync.
			{"memtable.go", "\twriteAt  uint32\n", "\twriteAt  uint32\n\ttail     bytes.Buffer // the content from a page boundary up to writeAt\n"},
			{"memtable.go", "\tbuf.Reset()\n\tplen, err := lf.encodeEntry(buf, ", "\tplen, err := lf.encodeEntry(&lf.tail, "},
			{"memtable.go", `	y.AssertTrue(plen == copy(lf.Data[lf.writeAt:], buf.Bytes()))
	lf.writeAt += uint32(plen)

	lf.zeroNextEntry()
	return nil
}
`, `	lf.writeAt += uint32(plen)
	return nil
}

// logWriter is an optional interface of the logger.
type logWriter interface {
	WriteLog(file *os.File, data []byte, offset int64) error
}

// writeTail writes the new entries, and clears the header of the next entry. It writes whole pages,
// because the kernel would have to read an evicted page in order to change a part of it.
func (lf *logFile) writeTail() (err error) {
	pageSize, size := os.Getpagesize(), lf.tail.Len()
	offset := int64(lf.writeAt) - int64(size)
	paddedSize := (size + maxHeaderSize + pageSize - 1) / pageSize * pageSize

	lf.tail.Grow(paddedSize - size)
	pages := lf.tail.Bytes()[:paddedSize]
	clear(pages[size:])

	if writer, ok := lf.opt.Logger.(logWriter); ok {
		err = writer.WriteLog(lf.Fd, pages, offset)
	} else {
		_, err = lf.Fd.WriteAt(pages, offset)
	}
	if err != nil {
		return err
	}

	lastPage := pages[size-size%pageSize : size]
	lf.tail.Truncate(copy(pages, lastPage))
	return nil
}
`},
			{"db.go", "\tif db.opt.SyncWrites {\n\t\treturn db.mt.SyncWAL()\n", `	if db.mt.wal != nil {
		if err := db.mt.wal.writeTail(); err != nil {
			return err
		}
	}
	if db.opt.SyncWrites {
		return db.mt.SyncWAL()
`},
			{"db.go", "\t\t\t// We manage to push this task.", `			if db.mt.wal != nil {
				db.mt.wal.tail = bytes.Buffer{} // It is as large as the largest commit.
			}
			// We manage to push this task.`},

			// These are the header and the replay, also of the empty value log.
			{"memtable.go", `	y.AssertTrue(vlogHeaderSize == copy(lf.Data[0:], buf))

	// Zero out the next entry.
	lf.zeroNextEntry()
	return nil
`, "\tlf.tail.Write(buf)\n\tlf.writeAt = vlogHeaderSize\n\treturn lf.writeTail()\n"},
			{"memtable.go", `	y.AssertTruef(vlogHeaderSize == copy(buf, lf.Data),
		"Unable to copy from %s, size %d", path, lf.size.Load())
`, "\tif _, err := lf.Fd.ReadAt(buf, 0); err != nil {\n\t\treturn err\n\t}\n"},
			{"memtable.go", "bufio.NewReader(lf.NewReader(int(offset)))",
				"bufio.NewReaderSize(io.NewSectionReader(lf.Fd, int64(offset), int64(len(lf.Data))), 64<<10)"},

			// The mapped file DISCARD describes the value log, and can stay a hole.
			{"discard.go", "entire 1MB.\n\t\tlf.zeroOut()\n", "entire 1MB.\n\t\treturn lf, nil\n"},
			{"levels.go", "\ts.kv.vlog.updateDiscardStats(discardStats)\n", ""},
		},
	},
	{
		name:   "log-lock",
		reason: "Logs are created and deleted under a lock that every read needs, so a hung disk blocks reads from memory.",
		tests:  []string{"TestReadsContinueWhileLogCreationHangs"},
		needs:  []string{"log-creation"},
		edits: []edit{
			{"db.go", "\t\t\tmt.DecrRef() // Return memory.\n\t\t\t// unlock\n\t\t\tdb.lock.Unlock()\n", "\t\t\tdb.lock.Unlock()\n\t\t\tmt.DecrRef()\n"},
			// Only the calling goroutine replaces db.mt, and Close waits for that goroutine.
			{"db.go", "\tnext, err := db.newMemTable()\n", "\tdb.lock.Unlock()\n\tnext, err := db.newMemTable()\n\tdb.lock.Lock()\n"},
		},
	},
	{
		name: "access-time",
		reason: "Linux updates a file's access time in mmap, while it locks the address space. If that update waits for the " +
			"journal of a hung disk, the whole process stops.",
		tests: []string{"TestMappedFilesHaveNoAccessTime"},
		edits: []edit{
			{"discard.go", "z.OpenMmapFile(", "y.OpenMmapFile("},
			{"levels.go", "z.OpenMmapFile(", "y.OpenMmapFile("},
			{"memtable.go", "z.OpenMmapFile(", "y.OpenMmapFile("},
			{"table/table.go", "z.OpenMmapFile(", "y.OpenMmapFile("},
			{"y/y.go", "\t\"unsafe\"\n", "\t\"runtime\"\n\t\"unsafe\"\n\n\t\"golang.org/x/sys/unix\"\n"},
			{"y/y.go", "// OpenExistingFile opens ", `// OpenMmapFile is like z.OpenMmapFile, but leaves the access time unchanged where possible.
func OpenMmapFile(name string, flags, size int) (*z.MmapFile, error) {
	file, err := os.OpenFile(name, flags, 0666)
	if err != nil {
		return nil, err
	}

	if runtime.GOOS == "linux" {
		const noAccessTime = 0x40000 // O_NOATIME, which only the file's owner may set
		_, _ = unix.FcntlInt(file.Fd(), unix.F_SETFL, noAccessTime)
	}
	return z.OpenMmapFileUsing(file, size, flags != os.O_RDONLY)
}

// OpenExistingFile opens `},
		},
	},
}
