package storage

import (
	"testing"

	"cartwheel/storage/storagetest"
)

func TestMain(m *testing.M) { storagetest.MainOnDisk(m) }
