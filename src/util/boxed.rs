//! Implements the methods of an `#[async_trait]` trait at a fraction of the compile time.
//!
//! Such a method has lifetime bounds, and under those the compiler proves `Send` anew for every type that the future
//! reaches: seconds, if that includes openraft. This macro boxes the future in an inner method without bounds.

/// Goes inside an `impl` of the type, around methods like `async fn name(&self, plain: T, borrowed: &U) -> V { … }`.
macro_rules! boxed {
    ($type:ty, $(async fn $name:ident(&$this:ident $($parameters:tt)*) $(-> $output:ty)? $body:block $(,)?)+) => {
        $($crate::util::boxed::boxed!(
            @read [$type, $name, $this, ($($output)?), $body] [] [] ['a 'b 'c] $($parameters)*
        );)+
    };
    // The trait's method has one lifetime for each reference, and its implementation must have as many.
    (@read $method:tt [$($read:tt)*] [$($used:tt)*] [$next:tt $($free:tt)*], $name:ident: &$type:ty $(, $($rest:tt)*)?) => {
        $crate::util::boxed::boxed!(@read $method [$($read)* $name: &'f $type,] [$($used)* $next] [$($free)*] $(, $($rest)*)?);
    };
    (@read $method:tt [$($read:tt)*] [$($used:tt)*] [$next:tt $($free:tt)*], $name:ident: Option<&$type:ty> $(, $($rest:tt)*)?) => {
        $crate::util::boxed::boxed!(@read $method [$($read)* $name: Option<&'f $type>,] [$($used)* $next] [$($free)*] $(, $($rest)*)?);
    };
    (@read $method:tt [$($read:tt)*] $used:tt $free:tt, $name:ident: $type:ty $(, $($rest:tt)*)?) => {
        $crate::util::boxed::boxed!(@read $method [$($read)* $name: $type,] $used $free $(, $($rest)*)?);
    };
    (
        @read [$type:ty, $name:ident, $this:ident, ($($output:ty)?), $body:block]
        [$($parameter:ident: $of:ty,)*] [$($used:lifetime)*] $free:tt $(,)?
    ) => {
        #[allow(unused_parens, clippy::used_underscore_binding, clippy::elidable_lifetime_names, clippy::needless_lifetimes, reason = "the signature is the trait's")]
        fn $name<'s: 'f, $($used: 'f,)* 'f>(&'f self, $($parameter: $of),*) -> futures_util::future::BoxFuture<'f, ($($output)?)> {
            trait Unbounded {
                fn call<'f>(&'f self, $($parameter: $of),*) -> futures_util::future::BoxFuture<'f, ($($output)?)>;
            }
            impl Unbounded for $type {
                fn call<'f>(&'f $this, $($parameter: $of),*) -> futures_util::future::BoxFuture<'f, ($($output)?)> {
                    Box::pin(async move $body)
                }
            }
            Unbounded::call(self, $($parameter),*)
        }
    };
}

pub(crate) use boxed;
