package metadata

import (
	"context"
	"errors"
	"maps"

	"weedd/volume"
)

// KeyPage selects a page of Query.ListKeys. The zero value selects all keys, as releases before 0.6.0 ask.
type KeyPage struct {
	After string // the name of a key
	Limit int    // of keys; a page of large keys has fewer

	WithoutTags bool // tags can be most of a key's size
	WithUses    bool // adds Answer.LastUses
}

// ListKeys returns Answer.Keys with all keys, which it reads in pages. A leader before 0.6.0 cannot decode page,
// so it is asked for all keys at once, with tags and without uses.
func ListKeys(ctx context.Context, store Store, caller Caller, page KeyPage) (Answer, error) {
	all := Answer{LastUses: map[string]LastUse{}}
	page.Limit = MaxPage
	for {
		a, err := store.Ask(ctx, Query{Caller: caller, ListKeys: new(struct{}), KeyPage: page})
		if errors.Is(err, volume.ErrBadRequest) {
			return store.Ask(ctx, Query{Caller: caller, ListKeys: new(struct{})})
		}
		if err != nil {
			return Answer{}, err
		}
		all.Keys = append(all.Keys, a.Keys...)
		maps.Copy(all.LastUses, a.LastUses)
		if !a.More {
			return all, nil
		}
		page.After = a.Keys[len(a.Keys)-1].Name
	}
}

func listKeys(r *reader, p KeyPage) (a Answer) {
	size := 0
	for row, value := range r.between(successor(textKey(keyNameTable, p.After)), tableEnd(keyNameTable)) {
		a.More = p.Limit > 0 && (len(a.Keys) == p.Limit || size > maxPageBytes)
		if a.More {
			break
		}
		key := need[Key](r, textKey(accessKeyTable, decode[string](r, row, value))).withoutSecret()
		if p.WithoutTags {
			key.Tags = nil
		}
		a.Keys = append(a.Keys, key)
		size += encodedSize(&key)
	}
	if p.WithUses {
		a.LastUses = usesOf(r, a.Keys)
	}
	return a
}
