"""Routes, schedules and volumes of services, and the order and safety of their updates."""
