package metadata

// EachBucket calls f with every bucket in the order of their names, without its large settings. It
// reads one row for each.
func EachBucket(table Reader, f func(*Bucket)) error {
	r := &reader{table: table}
	for key, value := range r.under(bucketTable) {
		f((&bucket{name: string(key[1:]), bucketRow: decode[bucketRow](r, key, value)}).brief())
	}
	return r.err
}
