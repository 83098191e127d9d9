package segment

// What the requests of clients may hold of one directory. The bounds are not shared between directories, so that a disk that hangs does
// not stop the others.

// loanShare is the part of the limit of Handles that responses may pin. Tails may pin half of it.
const loanShare = 4

// BeginLoan reports whether a response may keep the file pinned until EndLoan. All loans of one file count as one.
func (h *Handle) BeginLoan() bool {
	hs := h.cache
	hs.mu.Lock()
	defer hs.mu.Unlock()
	if h.loans == 0 {
		if hs.lent >= max(hs.limit/loanShare, 1) {
			return false
		}
		hs.lent++
	}
	h.loans++
	return true
}

// EndLoan ends what BeginLoan has granted.
func (h *Handle) EndLoan() {
	hs := h.cache
	hs.mu.Lock()
	defer hs.mu.Unlock()
	h.loans--
	if h.loans == 0 {
		hs.lent--
	}
}

// BeginRebuild waits until one more batch may be re-encoded for the directory. Its memory is needed until it is written, and can be many
// times that of its request.
func (hs *Handles) BeginRebuild() { hs.rebuilds <- struct{}{} }

// EndRebuild says that such a batch was written or dropped.
func (hs *Handles) EndRebuild() { <-hs.rebuilds }
