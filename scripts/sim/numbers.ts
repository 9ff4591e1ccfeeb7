/** Hands out the schedule numbers of a range to several threads, each number once. */
export interface Shared {
  readonly first: number;
  /** How many numbers were requested, and how many the range has. */
  readonly cells: Int32Array<SharedArrayBuffer>;
}

const ASKED = 0;
const THERE = 1;

export class Numbers {
  /** For another thread, which makes its own `Numbers` of it. */
  readonly shared: Shared;

  constructor(shared: Shared) {
    this.shared = shared;
  }

  /** Up to `end`, exclusive. */
  static between(first: number, end: number): Numbers {
    const cells = new Int32Array(new SharedArrayBuffer(2 * Int32Array.BYTES_PER_ELEMENT));
    cells[THERE] = end - first;
    return new Numbers({ first, cells });
  }

  /** Null: there are no more. */
  next(): number | null {
    const { first, cells } = this.shared;
    const index = Atomics.add(cells, ASKED, 1);
    return index < Atomics.load(cells, THERE) ? first + index : null;
  }

  /** No thread gets another one. */
  close(): void {
    Atomics.store(this.shared.cells, THERE, 0);
  }
}
