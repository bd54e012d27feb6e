"""What keys and labels add to a service: routes, schedules, volumes, and the order and safety of its updates."""
