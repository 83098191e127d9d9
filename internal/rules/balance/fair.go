package balance

// A fair share follows the size of a broker's disks, within two limits. A broker has at most one replica of each partition. And the
// replicas of a partition are spread over the racks as evenly as their brokers allow: with three replicas and three racks each rack has a
// third of everything, however many brokers it has. Without that limit the only broker of a rack would look overloaded for ever.

// bucket is a rack or a broker in the water-filling algorithm that computes the fair shares of a resource.
type bucket struct {
	weight, base      float64 // it holds base + weight·level ...
	minimum, greatest float64 // ... within these bounds
}

func (v bucket) at(level float64) float64 {
	return min(max(v.base+v.weight*level, v.minimum), v.greatest)
}

// pour returns the level at which the buckets hold an amount, or one at which they are all full.
func pour(amount float64, vessels []bucket) float64 {
	low, high := 0.0, 0.0
	for _, v := range vessels {
		if v.weight > 0 {
			high = max(high, amount/v.weight)
		}
	}
	for range 50 {
		level, held := (low+high)/2, 0.0
		for _, v := range vessels {
			held += v.at(level)
		}
		if held < amount {
			low = level
		} else {
			high = level
		}
	}
	return high
}

// rack is the set of a rack's brokers that are not being drained.
type rack struct {
	sharing []*broker
	brokers int  // also counts the brokers without a fair share
	kept    load // the load of the brokers without a fair share
}

// divide gives the brokers their fair shares.
func (m *model) divide() {
	racks := make([]rack, m.racks)
	for i := range m.brokers {
		b := &m.brokers[i]
		k := &racks[b.rack]
		switch {
		case b.shares():
			k.sharing, k.brokers = append(k.sharing, b), k.brokers+1
		case b.State != Drain && len(b.parts) > 0:
			k.brokers++
			for r := range k.kept {
				k.kept[r] += b.has[r]
			}
		}
	}
	var once []load // by replication factor: one replica of each partition
	for i := range m.parts {
		p := &m.parts[i]
		for len(once) <= len(p.slots) {
			once = append(once, load{})
		}
		for r, q := range p.q {
			once[len(p.slots)][r] += q
		}
	}
	weights := m.weights()
	for r := range resources {
		m.divideResource(r, racks, once, weights)
	}
}

// weights returns the size of each broker's disks. One that does not tell it counts as the mean of the others.
func (m *model) weights() []float64 {
	weights := make([]float64, len(m.brokers))
	known, sum := 0.0, 0.0
	for i := range m.brokers {
		for _, d := range m.brokers[i].dirs {
			if !d.Cordoned {
				weights[i] += float64(max(d.Total, 0))
			}
		}
		if weights[i] > 0 {
			known, sum = known+1, sum+weights[i]
		}
	}
	for i := range weights {
		if weights[i] == 0 {
			weights[i] = max(sum, 1) / max(known, 1)
		}
	}
	return weights
}

func (m *model) divideResource(r int, racks []rack, once []load, weights []float64) {
	vessels, amount, single := rackBounds(r, racks, once)
	freeBytes, weight := 0.0, 0.0
	for i, k := range racks {
		v := &vessels[i]
		for _, b := range k.sharing {
			v.weight += weights[b.at]
		}
		v.base = k.kept[r]
		v.greatest = min(max(v.greatest, v.base), v.base+single*float64(len(k.sharing)))
		freeBytes, weight = freeBytes+v.greatest, weight+v.weight
	}
	if freeBytes < amount*(1-1e-9) { // brokers that do not share have less than their racks should: the other racks have the rest
		for i, k := range racks {
			vessels[i].minimum, vessels[i].greatest = vessels[i].greatest, k.kept[r]+single*float64(len(k.sharing))
		}
	}
	level := pour(amount, vessels)
	noise := 1 - m.sum[r]/m.total[r] // what the total lacks of a noticed amount counts as evenly spread
	for i, k := range racks {
		brokers := make([]bucket, len(k.sharing))
		for j, b := range k.sharing {
			brokers[j] = bucket{weight: weights[b.at], greatest: single}
		}
		inRack := pour(vessels[i].at(level)-k.kept[r], brokers)
		for j, b := range k.sharing {
			even := noise * weights[b.at] / weight
			b.has[r] += even
			b.fair[r] = max(brokers[j].at(inRack)+even, 1e-9)
			if m.bug.is(plainMean) {
				b.fair[r] = 1 / float64(len(m.brokers))
			}
			b.u[r] = b.has[r] / b.fair[r]
		}
	}
}

// rackBounds returns the least and the most that each rack has of a resource, the amount of all replicas, and that of one replica of each
// partition.
func rackBounds(r int, racks []rack, once []load) (vessels []bucket, amount, single float64) {
	vessels = make([]bucket, len(racks))
	for factor, q := range once {
		amount, single = amount+float64(factor)*q[r], single+q[r]
		limit := 1
		for ; limit < factor; limit++ {
			placed := 0
			for _, k := range racks {
				placed += min(limit, k.brokers)
			}
			if placed >= factor {
				break
			}
		}
		for i, k := range racks {
			vessels[i].minimum += float64(min(limit-1, k.brokers)) * q[r]
			vessels[i].greatest += float64(min(limit, k.brokers)) * q[r]
		}
	}
	return vessels, amount, single
}
