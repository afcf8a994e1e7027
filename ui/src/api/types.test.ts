// tsc checks these assertions against the types that were generated from the OpenAPI document.
import { expectTypeOf, test } from "vitest";
import type { Action } from "../actions/catalogue";
import type { DryRun, ParamsOf, Results } from "./types";

test("an unknown command, a wrong parameter or a wrong result is a type error", () => {
  type Button<C, P> = { label: ""; title: ""; command: C; params: P };
  expectTypeOf<Button<"drain", { name: "alpha" }>>().toExtend<Action>();
  expectTypeOf<Button<"drian", { name: "alpha" }>>().not.toExtend<Action>();
  expectTypeOf<Button<"drain", { host: "alpha" }>>().not.toExtend<Action>();
  expectTypeOf<{ seconds: string }>().not.toExtend<ParamsOf<"get_history">>();
  expectTypeOf<Results["plan_drain"]>().toEqualTypeOf<DryRun>();
});
