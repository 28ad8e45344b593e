package operations

import "context"

// checkReady rejects a prescriber's request if the node could trust no signature.
func (s *server) checkReady() error {
	err := s.signatures.CheckReady()
	if err != nil {
		s.wanted.Store(true)
	}
	return err
}

// adviseOnAuthorities says what a node lacks for prescribing, unless there is no sign that the cluster is used for that.
func (s *server) adviseOnAuthorities(ctx context.Context) ([]string, error) {
	if !s.signatures.ChecksRevocation() {
		return nil, nil
	}
	lacks := s.signatures.Authorities.Lacks()
	if lacks == "" {
		return nil, nil
	}
	if !s.wanted.Load() {
		wanted, err := s.hasPrescribers(ctx)
		if err != nil {
			return nil, err
		}
		if !wanted {
			return nil, nil
		}
	}
	return []string{"new prescriptions are rejected until you install " + lacks}, nil
}
