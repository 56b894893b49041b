package node

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/datadir"
	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/data/props"
	"cartwheel/internal/repair/recovery"
	"cartwheel/storage"
)

// A start can end, by a crash or a full disk, between the store's opening, which leaves the new run
// in it, and the noting of the doubt. The next one must not take the store for the one it was.
func TestDoubtSurvivesACrashAtTheStart(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		keys := keysOf("k", 20)
		for _, k := range keys {
			nodes[0].put(k, "v")
		}
		p.equal(nodes, keys)
		nodes[1].stop()
		dir := nodes[1].cfg.DataDir
		said, err := os.ReadFile(filepath.Join(dir, datadir.StoreInfoFile))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.RemoveAll(filepath.Join(dir, "objects")); err != nil {
			t.Fatal(err)
		}
		cfg := nodes[1].cfg
		cfg.Network = p.net.Host("10.0.0.2")
		n, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Close(); err != nil {
			t.Fatal(err)
		}
		// As it was when the store had just been opened.
		for _, made := range []string{recovery.StateFile, treesFile} {
			if err := os.Remove(filepath.Join(dir, made)); err != nil {
				t.Fatal(err)
			}
		}
		if err := os.WriteFile(filepath.Join(dir, datadir.StoreInfoFile), said, 0o600); err != nil {
			t.Fatal(err)
		}
		nodes[2].stop()
		p.restart(nodes, 1)
		p.await("the node without objects", func() bool { return nodes[1].Ready() == nil })
		nodes[1].want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/none?r=2", "")
		p.restart(nodes, 2)
		p.await("all to be back", func() bool { return together(nodes) })
		p.equal(nodes, keys)
	})
}

// A node starts with a damaged table, and gets back what was in it.
func TestDamagedTableIsRefilled(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		keys := keysOf("k", 20)
		for _, k := range keys {
			nodes[0].put(k, "v")
		}
		p.equal(nodes, keys)
		nodes[1].stop()
		objects := filepath.Join(nodes[1].cfg.DataDir, "objects")
		tables, err := filepath.Glob(filepath.Join(objects, "*.sst"))
		if err != nil || len(tables) == 0 {
			t.Fatal(tables, err)
		}
		for _, path := range tables {
			data, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			data[len(data)-40] ^= 1 // of the index
			if err := os.WriteFile(path, data, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		p.restart(nodes, 1)
		p.await("all to be back", func() bool { return together(nodes) })
		p.equal(nodes, keys)
		if aside, err := os.ReadDir(filepath.Join(objects, "damaged")); err != nil || len(aside) < len(tables) {
			t.Errorf("set aside: %v, %v", aside, err)
		}
	})
}

// A disk damages a small document of a member. The node starts and doubts what it has to, or says which file it is.
// A ring with another n was in force on one node once, and a changed property on all.
func TestDamagedDocuments(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		nodes[1].setProps(http.StatusNoContent, "b", `{"r":1}`)
		must(t, nodes[1].inventory.Save(recovery.StateFile, []byte(`{"all":true}`+"\n")))
		nodes[1].stop()
		cfg := nodes[1].cfg
		if !noticesDamage(t, filepath.Join(p.disks, "probe")) {
			t.Skip("the file system keeps no checksums")
		}
		for _, c := range []struct {
			file            string
			refused, unsure bool
		}{
			{recovery.StateFile, false, true}, {datadir.StoreInfoFile, false, true}, {treesFile, false, false}, {"roster.json", false, false},
			{membership.RingFile, true, false}, {props.SnapshotFile, true, false}, {"cartwheel.json", true, false},
		} {
			path := filepath.Join(cfg.DataDir, c.file)
			for what, damage := range map[string]func([]byte) []byte{
				"flipped": func(b []byte) []byte { b[len(b)/3] ^= 1; return b },
				"cut":     func(b []byte) []byte { return b[:len(b)/2] },
				"empty":   func([]byte) []byte { return nil },
			} {
				whole, err := os.ReadFile(path)
				if err != nil {
					t.Fatal(err)
				}
				damaged := damage(slices.Clone(whole))
				if err := os.WriteFile(path, damaged, 0o600); err != nil {
					t.Fatal(err)
				}
				cfg.Network = p.net.Host("10.0.0.2")
				n, err := New(cfg)
				switch {
				case err != nil && (!c.refused || !strings.Contains(err.Error(), c.file)):
					t.Errorf("%s %s: %v", what, c.file, err)
				case err == nil && (c.refused || n.repair.antiEntropy.IsRecovering(1) != c.unsure):
					t.Errorf("%s %s: refused: false, unsure: %t", what, c.file, n.repair.antiEntropy.IsRecovering(1))
				}
				if err == nil {
					if err := n.Close(); err != nil {
						t.Error(err)
					}
				}
				if now, err := os.ReadFile(path); err == nil && slices.Equal(now, damaged) {
					if err := os.WriteFile(path, whole, 0o600); err != nil {
						t.Fatal(err)
					}
				}
				if c.file != recovery.StateFile {
					markInSync(t, cfg.DataDir)
				}
			}
			markInSync(t, cfg.DataDir)
		}
	})
}

// markInSync edits the metadata of a stopped node as if it had finished recovering.
func markInSync(t *testing.T, path string) {
	dir, err := datadir.Open(path)
	must(t, err)
	defer func() { must(t, dir.Close()) }()
	l, err := datadir.LoadJSON[datadir.StoreInfo](dir, datadir.StoreInfoFile)
	must(t, err)
	l.Files = nil
	must(t, errors.Join(datadir.SaveJSON(dir, datadir.StoreInfoFile, l), dir.Save(recovery.StateFile, []byte("{}"))))
}

// noticesDamage reports whether the file system keeps checksums of documents.
func noticesDamage(t *testing.T, path string) bool {
	t.Helper()
	dir, err := datadir.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	if err := errors.Join(dir.Save("a", []byte("1")), os.WriteFile(filepath.Join(path, "a"), []byte("2"), 0o600)); err != nil {
		t.Fatal(err)
	}
	_, err = dir.Load("a")
	return errors.Is(err, datadir.ErrDamaged)
}

// Two owners acknowledged a write. One has lost its disk, the other is away: the third, which was down at the time,
// and the one with the new disk are a majority, and must not say together that there is no such key.
//
//test:heavy
func TestNewDiskWhileTheOtherHolderIsAway(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		nodes[2].stop()
		nodes[0].want(http.StatusNoContent, "PUT", "/buckets/b/keys/k?pw=2&dw=2", "v", "Content-Type", "text/plain")
		nodes[1].stop()
		nodes[0].stop()
		if err := os.RemoveAll(filepath.Join(nodes[0].cfg.DataDir, "objects")); err != nil {
			t.Fatal(err)
		}
		p.restart(nodes, 0)
		p.restart(nodes, 2)
		p.await("both to serve", func() bool { return nodes[0].Ready() == nil && nodes[2].Ready() == nil })
		for range 30 {
			time.Sleep(10 * time.Second) // sleep-ok: inPlace runs it in a bubble
			for _, m := range []*machine{nodes[0], nodes[2]} {
				m.want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k?pr=2", "")
			}
		}
		p.restart(nodes, 1)
		p.await("all to be back", func() bool { return together(nodes) })
		p.equal(nodes, []string{"k"})
		for _, m := range nodes {
			m.get("k", "v")
		}
	})
}

// A node with a new disk waits for every other owner. Deleting its list of recovering partitions does
// not end the wait, because the dead owner may have the only copy of a write. A forced removal does.
func TestRecoveryWaitsUntilADeadOwnerIsRemoved(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		nodes[0].put("k", "v")
		p.equal(nodes, []string{"k"})
		nodes[1].stop()
		nodes[0].stop()
		if err := os.RemoveAll(filepath.Join(nodes[0].cfg.DataDir, "objects")); err != nil {
			t.Fatal(err)
		}
		p.restart(nodes, 0)
		p.await("it to have what the other one has", func() bool { return nodes[0].Ready() == nil && p.lacking(nodes[0], []string{"k"}) == 0 })
		time.Sleep(time.Minute) // sleep-ok: inPlace runs it in a bubble
		nodes[2].want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k", "")
		nodes[0].stop()
		if err := os.Remove(filepath.Join(nodes[0].cfg.DataDir, recovery.StateFile)); err != nil {
			t.Fatal(err)
		}
		p.restart(nodes, 0)
		time.Sleep(time.Minute) // sleep-ok: inPlace runs it in a bubble
		nodes[2].want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k", "")
		wantIn(t, nodes[2].change(http.StatusConflict, `{"remove":["n2"]}`), "may exist only on n1, n2")
		nodes[2].change(http.StatusAccepted, `{"remove":["n2"],"force":true}`)
		p.await("it to vote", func() bool {
			a, err := nodes[2].ask("GET", "/buckets/b/keys/k", "")
			return err == nil && a.status == http.StatusOK
		})
		nodes[2].want(http.StatusNotFound, "GET", "/buckets/b/keys/none", "")
	})
}

// With n=1 no other member has copies, however many there are.
func TestEmptiedStoreIsRefusedWithoutCopies(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(2, func(c *Config) { c.N = 1 })
		cfg := nodes[0].cfg
		nodes[0].stop()
		p.up = p.up[1:]
		if err := os.RemoveAll(filepath.Join(cfg.DataDir, "objects")); err != nil {
			t.Fatal(err)
		}
		cfg.Network = p.net.Host("10.0.0.1")
		if n, err := New(cfg); !errors.Is(err, storage.ErrEmptied) {
			t.Errorf("start without objects: %v", err)
			if err == nil {
				n.Close()
			}
		}
	})
}

// Whatever made the context end, a stop that was asked for is no failure.
func TestRunReturnsNilWhateverEndedIt(t *testing.T) {
	for name, until := range map[string]func(context.Context) (context.Context, context.CancelFunc){
		"a deadline": func(ctx context.Context) (context.Context, context.CancelFunc) {
			return context.WithTimeout(ctx, 3*time.Second)
		},
		"a cause": func(ctx context.Context) (context.Context, context.CancelFunc) {
			ctx, cancel := context.WithCancelCause(ctx)
			time.AfterFunc(3*time.Second, func() { cancel(errors.New("because")) })
			return ctx, func() { cancel(nil) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			inPlace(t, func(t *testing.T, p *place) {
				n, err := New(p.config("n1", 1, 1))
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := until(t.Context())
				defer cancel()
				if err := n.Run(ctx); err != nil {
					t.Error(err)
				}
			})
		})
	}
}
