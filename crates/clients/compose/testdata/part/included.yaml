services:
  included:
    image: a
    command:
      - ${EMPTY:-a}|${EMPTY-b}|${UNSET-${HASH}}|${EMPTY:+c}|${EMPTY+d}
      - $$HASH|$HASH.|$1|$(x)|${UNSET:-{a}}|$
