package archive

// These constants limit a page with several blocks. Such a page lets the owners store its objects as
// one table of a useful size.
const (
	MaxPageBlocks = 16
	MaxPageBytes  = 5 << 20
)

// Page holds the blocks of one request of a restore.
type Page struct {
	Blocks  []Block
	Bytes   uint64 // the total of Block.UnpackedBytes
	Objects int
}

// Add appends a block and reports true, unless the page has another reap epoch, has MaxPageBlocks
// blocks, or would exceed maxBytes. An empty page accepts every block.
func (p *Page) Add(b Block, maxBytes uint64) bool {
	size := min(b.UnpackedBytes(), MaxBytes+1) // A corrupt size must not overflow the total.

	if len(p.Blocks) > 0 {
		isFull := len(p.Blocks) == MaxPageBlocks || p.Bytes+size > maxBytes
		if isFull || b.ReapEpoch != p.Blocks[0].ReapEpoch {
			return false
		}
	}

	p.Blocks = append(p.Blocks, b)
	p.Bytes += size
	p.Objects += b.Count
	return true
}
