//! Faults of the cluster around pumps and drainers: clocks that jump, outages of PD and TiKV, and a
//! registry that is lost.

mod clocks;
mod lost_registry;
mod outages;
mod site;
