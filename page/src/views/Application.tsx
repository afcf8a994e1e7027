// The full-width view of one application.
import { query } from "../state/route";

export function Application() {
  return <section class="box padded">{query.value.name}</section>;
}
