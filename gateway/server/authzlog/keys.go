package authzlog

// alikeMax limits keyDecisions.alike, in which a key can occur many times. It is enough to
// authorize each key of the largest batch twice.
const alikeMax = 10_000

// keyDecisions holds the decision for each key of a bulk request. Usually one rule allows all keys,
// and no log asks for them. So the keys are only listed, until a decision differs or is looked up.
type keyDecisions struct {
	alike  []keyVersion   // the keys, for as long as byKey is nil
	common actionDecision // the decision that allowed all of alike
	byKey  map[keyVersion]actionDecision
}

func (k *keyDecisions) record(key keyVersion, d actionDecision) {
	same := len(k.alike) == 0 || d == k.common
	if k.byKey == nil && d.Allowed && same && len(k.alike) < alikeMax {
		k.alike = append(k.alike, key)
		k.common = d
		return
	}
	k.buildMap()
	if was, asked := k.byKey[key]; asked && was.action != d.action && d.Allowed {
		// An additional action that is allowed does not replace the key's main decision.
		return
	}
	k.byKey[key] = d
}

func (k *keyDecisions) get(key keyVersion) actionDecision {
	k.buildMap()
	return k.byKey[key]
}

func (k *keyDecisions) anyRefusal() (_ actionDecision, found bool) {
	for _, d := range k.byKey {
		if !d.Allowed {
			return d, true
		}
	}
	return actionDecision{}, false
}

func (k *keyDecisions) buildMap() {
	if k.byKey != nil {
		return
	}
	k.byKey = make(map[keyVersion]actionDecision, len(k.alike))
	for _, key := range k.alike {
		k.byKey[key] = k.common
	}
	k.alike = nil
}
