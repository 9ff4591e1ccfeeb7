/** The real store, with a witness to each view that it gives. */
import type { ClusterView } from '../../src/core/model/model.ts';
import { ClusterStore } from '../../src/store/cluster.ts';

export class WatchedStore extends ClusterStore {
  /** Called when a read begins; what it returns is given the view. */
  onRead: () => (view: ClusterView) => void = () => () => undefined;

  override async read(): Promise<ClusterView> {
    const show = this.onRead();
    const view = await super.read();
    show(view);
    return view;
  }
}
